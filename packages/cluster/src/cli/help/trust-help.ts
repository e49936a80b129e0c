import type { ProcessHelp } from './process-help.ts'

const commonTrustOptionHelp = [
  [
    '--passphrase-file FILE',
    'what the keys in DIR/keys are encrypted with; only their file modes protect them unless given',
  ],
  ['--json', 'print for machines'],
] as const

const roleOptionHelp = ['--role ROLE', 'who signs it; the role targets unless given'] as const

/** The help for the `trust` commands, which sign tasks. These commands do not contact a manager. */
export const trustCommandHelp: readonly ProcessHelp[] = [
  {
    name: 'trust init',
    usage: 'trust init DIR',
    summary: 'make the keys that sign work; DIR/keys stays with the operators, and DIR/public is for everybody',
    options: commonTrustOptionHelp,
  },
  {
    name: 'trust sign',
    usage: 'trust sign DIR NAME [--secret PATTERN ...] [--role ROLE] -- COMMAND [ARG ...]',
    summary: 'let workers run this command with exactly these arguments',
    options: [
      ['--secret PATTERN', 'a secret that it may have; * stands for any characters but a slash; may be repeated'],
      roleOptionHelp,
      ...commonTrustOptionHelp,
    ],
  },
  {
    name: 'trust revoke',
    usage: 'trust revoke DIR NAME [--role ROLE]',
    summary: 'withdraw what was signed under this name',
    options: [roleOptionHelp, ...commonTrustOptionHelp],
  },
  {
    name: 'trust renew',
    usage: 'trust renew DIR [ROLE ...]',
    summary: 'extend the signatures; needed at least every 14 days. Name roles before they expire',
    options: commonTrustOptionHelp,
  },
  {
    name: 'trust delegate',
    usage: 'trust delegate DIR ROLE PATTERN [PATTERN ...]',
    summary: 'let a role with its own key sign work with these names',
    options: commonTrustOptionHelp,
  },
  {
    name: 'trust policy',
    usage: 'trust policy DIR FILE',
    summary: 'set which signatures work needs, from a JSON file; the list of managers stays unless the file has one',
    options: commonTrustOptionHelp,
  },
  {
    name: 'trust managers',
    usage: 'trust managers DIR KEY [KEY ...]',
    summary: 'let workers trust only these managers, by the keys that node pin prints on them',
    options: commonTrustOptionHelp,
  },
  {
    name: 'trust rotate',
    usage: 'trust rotate DIR ROLE',
    summary: 'give a role a new key; workers follow by themselves',
    options: commonTrustOptionHelp,
  },
  {
    name: 'trust status',
    usage: 'trust status DIR',
    summary: 'list the roles and when what they signed expires',
    options: commonTrustOptionHelp,
  },
]
