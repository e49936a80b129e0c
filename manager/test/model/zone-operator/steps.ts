import * as fc from 'fast-check'
import type { ManagerCalls } from 'leastwise'
import { FOREIGN_SECRETS, ZONE, type ZoneWorld } from './world.ts'

interface Step {
  /** Returns the code of a refusal, or null. */
  readonly run: (world: ZoneWorld) => Promise<string | null>
  readonly toString: () => string
}

interface Choice {
  readonly secret: string
  readonly name: string
  readonly nodeId: string
  readonly limit: { readonly zone?: string }
  readonly place: { readonly zone?: string; readonly nodeId?: string }
  readonly idOf: (list: readonly { readonly id: string }[]) => string
  readonly world: ZoneWorld
}

const workOf = ({ secret, place }: Choice) => ({ handler: 'hold', secrets: { key: secret }, ...place })
const granteeOf = ({ limit: { zone }, nodeId }: Choice) => (zone === undefined ? { nodeId } : { zone })

const CALLS: Readonly<Record<string, (team: ManagerCalls, choice: Choice) => Promise<unknown>>> = {
  'secret create': (team, { secret, limit }) =>
    team.secrets.create({ name: secret, value: 'new', replace: true, ...limit }),
  'secret import': (team, one) => team.secrets.import(`${one.secret}=imported`, { grant: granteeOf(one) }),
  'secret update': (team, { secret }) => team.secrets.update(secret, 'updated'),
  'secret rollback': (team, { secret }) => team.secrets.rollback(secret),
  'secret grant': (team, one) => team.secrets.grant(one.secret, granteeOf(one)),
  'secret revoke': (team, one) => team.secrets.revoke(one.secret, granteeOf(one)),
  'secret rm': (team, { secret }) => team.secrets.remove(secret),
  'task run': (team, one) => team.tasks.create(workOf(one), { readyWithinMs: 0 }),
  'task rm': (team, { idOf }) => team.tasks.remove(idOf(team.tasks.list())),
  'service apply': (team, one) => team.services.apply({ name: one.name, ...workOf(one) }),
  'service restart': (team, { name }) => team.services.restart(name),
  'service rollback': (team, { name }) => team.services.rollback(name),
  'service rm': (team, { name }) => team.services.remove(name),
  'token rotate': (team, { limit }) => team.tokens.rotate({ role: 'worker', ...limit }),
  'token revoke': (team, { idOf }) => team.tokens.revoke(idOf(team.tokens.list())),
  'node drain': (team, { nodeId }) => team.nodes.drain(nodeId),
  'node undrain': (team, { nodeId }) => team.nodes.undrain(nodeId),
  'node label': (team, { nodeId }) => team.nodes.label(nodeId, { set: { disk: 'ssd' } }),
  'node promote': (team, { nodeId }) => team.nodes.promote(nodeId),
  'node rm': (team, { nodeId }) => team.nodes.evict(nodeId),
  join: async (team, { limit, world }) => {
    await world.join(await team.tokens.create({ role: 'worker', ...limit }))
  },
}

const calls = fc
  .record({
    call: fc.constantFrom(...Object.keys(CALLS), 'service apply', 'service apply', 'task run'),
    secret: fc.constantFrom('own', 'own', 'own', 'second', 'OPEN', ...Object.keys(FOREIGN_SECRETS)),
    name: fc.constantFrom('cart', 'cart', 'site', 'anywhere'),
    limit: fc.constantFrom({}, {}, { zone: ZONE }, { zone: 'web' }),
    isPinned: fc.boolean(),
    ownZoneOnly: fc.boolean(),
    index: fc.nat(11),
  })
  .map(
    (drawn): Step => ({
      toString: () => JSON.stringify(drawn),
      run: async (world) => {
        const idOf: Choice['idOf'] = (list) => list[drawn.index % list.length]?.id ?? 'none'
        const nodeId = world.nodeIds[drawn.index % world.nodeIds.length]!
        const choice = { ...drawn, nodeId, place: drawn.isPinned ? { nodeId } : drawn.limit, idOf, world }
        return await world.refusalOf(
          CALLS[drawn.call]!(await world.team(drawn.ownZoneOnly), choice).then((answer) => world.told.push(answer)),
        )
      },
    }),
  )

const restarts = fc.boolean().map(
  (isRestored): Step => ({
    toString: () => (isRestored ? 'restore the manager' : 'restart the manager'),
    run: async (world) => {
      await world.closeManager()
      const restore = isRestored ? await world.testbed.backUp('manager') : null
      await restore?.()
      await world.manager()
      await world.testbed.advance(10_000)
      return null
    },
  }),
)

export const steps: fc.Arbitrary<Step> = fc.oneof({ weight: 40, arbitrary: calls }, { weight: 1, arbitrary: restarts })
