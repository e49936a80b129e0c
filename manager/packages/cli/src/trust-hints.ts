// The messages of `leastwise/trust` name the calls of a publisher, because a user of the SDK has no command line. This
// file gives the users of the command line the commands for the same remedies.

import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'

/** A call with no argument, or with one string or a list of strings in JSON. */
const CALL = /\b(call )?publisher\.(\w+)\((\[?(?:"(?:[^"\\\p{Cc}]|\\["\\bfnrt]|\\u[\da-f]{4})*",?)*\]?)\)/gu
const STRING = /"(?:[^"\\]|\\.)*"/g

/** The command for each call, given its arguments as words for a shell. */
const COMMANDS = new Map<string, (words: readonly string[]) => string>([
  ['renew', (roles) => ['trust renew DIR', ...roles].join(' ')],
  ['rotate', (roles) => ['trust rotate DIR', ...roles].join(' ')],
  ['delegate', () => 'trust delegate DIR ROLE PATTERN'],
  ['seal', () => 'secret seal NAME --trust DIR --zone ZONE'],
  ['setPolicy', () => 'trust policy'],
  ['status', () => 'trust status'],
])

const ZONE_CALL = /call publisher\.createZone\(\{ zone: "([\w-]+)", rescue \}\)/g

const PHRASES = [
  ['give the whole key, with its comment lines', 'give the whole output of trust reader add'],
  ['send the newest sealed file to the server', 'run secret seal --again NAME --trust DIR --zone ZONE'],
  ['sign it with the field sealed', 'sign it with --sealed'],
  ['an older root or reader key', 'an older --trust-root or reader key'],
  [
    'examples/signed-jobs/runbooks.md#restore-an-older-trust',
    'manager/docs/operations/recovery.md#restore-an-older-trust-directory',
  ],
  ['give that digest in hex', 'give what node pin prints'],
] as const

function commandFor(call: string, verb: string | undefined, method: string, givenArguments: string): string {
  const words = (givenArguments.match(STRING) ?? []).map((text) => quoteForShell(JSON.parse(text) as string))
  const command = COMMANDS.get(method)?.(words)
  if (command === undefined) return call
  return verb === undefined ? command : `run: ${command}`
}

/** Replaces each remedy of `leastwise/trust` in a message by its command. */
export function withTrustCommands(message: string): string {
  let text = message.replace(CALL, commandFor).replace(ZONE_CALL, 'run: trust zone DIR $1 --rescue KEY')
  for (const [phrase, command] of PHRASES) text = text.replace(phrase, command)
  return text
}
