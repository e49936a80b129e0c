// The scenarios of events, and of temporary nodes.
import { eventually, MINUTE, type Side, TEMPORARY } from './side.ts'
import { deliver, join, memberOf, type Scenario } from './steps.ts'

/** Returns one field of the server's events of a kind. */
const reported = (side: Side, kind: string, field: string): readonly unknown[] =>
  side.events.filter(({ event }) => event === kind).map((event): unknown => Reflect.get(event, field))

const OF_ONE_SIDE: readonly unknown[] = ['node-joined', 'node/join', 'task/run', 'secrets-sent']

export const events: readonly Scenario[] = [
  {
    situation: 'A leaked token is revoked, and its worker is evicted during a task.',
    outcome: 'token/create secret/create token/revoke node/rm, and the task is orphaned',
    run: async (side) => {
      const { id, token } = await side.createToken()
      const worker = await side.start('a', token)
      await deliver(side, worker, 'db')
      await side.revokeToken(id)
      for (const member of await side.workers()) if (member.tokenId === id) await side.evict(member.id)
      await eventually(side, 'the removal', () => reported(side, 'node-removed', 'nodeId').includes(worker.id()))
      await eventually(side, 'the outcome', () => reported(side, 'task-ended', 'state').length > 0)
      const all = reported(side, 'changed', 'operation')
      const operations = all.slice(all.indexOf('token/create')).filter((name) => !OF_ONE_SIDE.includes(name))
      return `${operations.join(' ')}, and the task is ${reported(side, 'task-ended', 'state').join()}`
    },
  },
  {
    situation: 'A worker joins, and your program gives it a task.',
    run: async (side) => {
      await deliver(side, await join(side, 'a'), 'db')
      const names = [...side.events.map(({ event }) => event), ...reported(side, 'changed', 'operation')]
      return `reports ${OF_ONE_SIDE.filter((name) => names.includes(name)).join(', ')}`
    },
  },
]

export const temporaryNodes: readonly Scenario[] = [
  {
    situation: 'A temporary worker dies during a task.',
    run: async (side) => {
      // A manager takes the loss of all its workers for its own outage.
      await join(side, 'a')
      const worker = await join(side, 'b', TEMPORARY.zone)
      await deliver(side, worker, 'db')
      worker.steal()
      await worker.stop()
      const outcomes = (): readonly unknown[] => reported(side, 'task-ended', 'state')
      await eventually({ tick: async () => await side.pass(MINUTE / 6) }, 'the outcome', () => outcomes().length > 0)
      const isListed = (await memberOf(side, worker.id())) !== undefined
      return `the task is ${outcomes().join()}, and the node ${isListed ? 'stays listed' : 'is evicted'}`
    },
  },
]
