import type { NewTokenAnswer, TokenAnswer } from '../../contract/answers.ts'
import type { CommandName } from '../../contract/command-name.ts'
import { ClusterError } from '../../errors.ts'
import { command, countOf, durationOf, type Given, type OperatorCommand, type Style, textOf } from '../flags/command.ts'

function roleOf(given: Given): 'manager' | 'worker' {
  const role = given.positionals[0]
  if (role !== 'manager' && role !== 'worker') throw new ClusterError('USAGE', 'the role has to be worker or manager')
  return role
}

const HOUR_MS = 3_600_000

/** The limits of a new token. Unlike `leastwise-orchestrator`, `leastwise` defaults to one hour and one use. */
const limitsOf = (given: Given, command: CommandName) =>
  command === 'leastwise'
    ? { ttlMs: durationOf(given, 'ttl') ?? HOUR_MS, maxUses: countOf(given, 'uses') ?? 1 }
    : { ttlMs: durationOf(given, 'ttl'), maxUses: countOf(given, 'uses') }

function showNew(made: NewTokenAnswer, style: Style): string {
  if (style.command !== 'leastwise') return showFormerly(made, style)
  const { token, id, role, managers = [], expiresAt, maxUses, zone } = made
  const nodes = maxUses === 1 ? `one ${role}` : `${maxUses ?? 'any number of'} ${role}s`
  const [manager = 'HOST:PORT'] = managers
  return [
    token,
    `It lets ${nodes} join${zone === undefined ? '' : ` zone ${zone}`} until ${style.instant(expiresAt)}. Save it now: it is not shown again.`,
    `On the new machine, with the token in a file:\n  leastwise ${role} --data ${role} --join ${manager} --token-file FILE${
      role === 'worker'
        ? ''
        : ' --listen HOST:PORT --engine etcd ...\nSeveral managers need etcd; leastwise help manager has the options.'
    }`,
    `To end it before: leastwise token revoke ${id}`,
  ].join('\n\n')
}

const showFormerly = (made: NewTokenAnswer, { instant }: Style): string =>
  `${made.token}\n\nid ${made.id}, role ${made.role}${made.zone === undefined ? '' : `, zone ${made.zone}`}, valid until ${made.expiresAt === null ? 'revoked or rotated' : instant(made.expiresAt)}, uses ${made.maxUses ?? 'unlimited'}\nThis is the only time that the token is shown.`

export const tokenCommands: readonly OperatorCommand[] = [
  command<NewTokenAnswer>({
    name: 'token create',
    usage: 'token create worker|manager [--ttl 1h] [--uses N] [--zone NAME]',
    summary: 'make a join token; it is shown only now',
    options: { ttl: { type: 'string' }, uses: { type: 'string' }, zone: { type: 'string' } },
    positionals: 1,
    ask: (given, _readInput, called) => ({
      path: 'token/create',
      body: {
        ...{ role: roleOf(given), ...limitsOf(given, called) },
        ...(textOf(given, 'zone') === undefined ? {} : { zone: textOf(given, 'zone') }),
      },
    }),
    show: showNew,
  }),
  command<readonly TokenAnswer[]>({
    name: 'token ls',
    summary: 'list join tokens by id; the tokens themselves are not kept',
    // New columns come last, since scripts read the others by position.
    show: (tokens, { instant, list }) =>
      list(
        ['ID', 'ROLE', 'STATE', 'USES', 'CREATED', 'EXPIRES', 'ZONE'],
        tokens.map((token) => [
          token.id,
          token.role,
          token.state,
          `${token.uses}/${token.maxUses ?? '∞'}`,
          instant(token.createdAt),
          instant(token.expiresAt),
          token.zone ?? '-',
        ]),
        'There are no join tokens. To make one: leastwise token create worker',
      ),
  }),
  command<NewTokenAnswer>({
    name: 'token rotate',
    usage: 'token rotate worker|manager [--overlap 10m] [--ttl 1h] [--uses N]',
    summary: 'make a new token for a role; the older ones end now, or after the overlap',
    options: { overlap: { type: 'string' }, ttl: { type: 'string' }, uses: { type: 'string' } },
    positionals: 1,
    ask: (given, _readInput, called) => ({
      path: 'token/rotate',
      body: {
        role: roleOf(given),
        overlapMs: durationOf(given, 'overlap') ?? 0,
        ...limitsOf(given, called),
      },
    }),
    show: showNew,
  }),
  command<{ readonly id: string }>({
    name: 'token revoke',
    usage: 'token revoke ID',
    summary: 'make a join token invalid now',
    argument: 'token',
    show: (revoked) => revoked.id,
  }),
]
