import {
  createToken,
  formatDuration,
  formatLabels,
  listTokens,
  type NewTokenAnswer,
  revokeToken,
  rotateToken,
  type TokenAnswer,
} from '@leastwise/contract'
import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'
import type { OperatorCommand, OutputStyle } from '../../flags/command.ts'
import { defineCommand } from '../define-command.ts'

function describeNewToken(made: NewTokenAnswer, style: OutputStyle): string {
  const { id, role, managers = [], expiresAt, maxUses, zone, removeAfterMs } = made
  const nodes = maxUses === 1 ? `one ${role}` : `${maxUses ?? 'any number of'} ${role}s`
  const until = expiresAt === null ? 'it is revoked' : style.instant(expiresAt)
  const [manager = 'HOST:PORT'] = managers
  const quotedRole = quoteForShell(role)
  return [
    `It lets ${nodes} join${zone === undefined ? '' : ` zone ${zone}`} until ${until}. Save it now: it is not shown again.`,
    ...(removeAfterMs === undefined ? [] : [`Such a node is removed after ${formatDuration(removeAfterMs)} away.`]),
    ...(made.labels === undefined ? [] : [`Such a node gets the labels ${formatLabels(made.labels)}`]),
    `On the new machine, with the token in a file:\n  leastwise ${quotedRole} --data ${quotedRole} --join ${quoteForShell(manager)} --token-file FILE${
      role === 'worker'
        ? '\nOr, in your own program, give the token to openAgent.'
        : ' --listen HOST:PORT --engine etcd ...\nSeveral managers need etcd; leastwise help manager has the options.'
    }`,
    `To end it before: leastwise token revoke ${id}`,
  ].join('\n\n')
}

const hasTokenForTemporaryNodes = (tokens: readonly TokenAnswer[]): boolean =>
  tokens.some((one) => one.removeAfterMs !== undefined)

export const tokenCommands: readonly OperatorCommand[] = [
  defineCommand(createToken, {
    name: 'token create',
    summary: 'create a join token; it is shown only now',
    show: ({ token }) => token,
    advice: describeNewToken,
  }),
  defineCommand(listTokens, {
    name: 'token ls',
    summary: 'list join tokens by id; the tokens themselves are not kept',
    // New columns come last, because scripts read the existing columns by position.
    show: (tokens, { instant, list }) =>
      list(
        [
          'ID',
          'ROLE',
          'STATE',
          'USES',
          'CREATED',
          'EXPIRES',
          'ZONE',
          ...(hasTokenForTemporaryNodes(tokens) ? ['REMOVE AFTER'] : []),
          ...(tokens.some(({ labels }) => labels) ? ['LABELS'] : []),
          ...(tokens.some(({ createdBy }) => createdBy !== undefined) ? ['CREATED BY'] : []),
        ],
        tokens.map((token) => [
          token.id,
          token.role,
          token.state,
          `${token.uses}/${token.maxUses ?? '∞'}`,
          instant(token.createdAt),
          instant(token.expiresAt),
          token.zone ?? '-',
          ...(hasTokenForTemporaryNodes(tokens)
            ? [token.removeAfterMs === undefined ? '-' : formatDuration(token.removeAfterMs)]
            : []),
          ...(tokens.some(({ labels }) => labels) ? [formatLabels(token.labels) || '-'] : []),
          ...(tokens.some(({ createdBy }) => createdBy !== undefined) ? [token.createdBy ?? '-'] : []),
        ]),
        'There are no join tokens. To make one: leastwise token create worker',
      ),
  }),
  defineCommand(rotateToken, {
    name: 'token rotate',
    summary: 'create a new token for a role, and revoke the older ones now or after the overlap',
    show: ({ token }) => token,
    advice: describeNewToken,
  }),
  defineCommand(revokeToken, {
    name: 'token revoke',
    summary: 'revoke a join token now',
    show: (revoked) => revoked.id,
  }),
]
