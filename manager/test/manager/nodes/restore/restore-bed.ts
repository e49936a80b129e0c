import { once } from 'node:events'
import { errorCodeOf } from '@leastwise/contract'
import type { ManagerOptions } from 'leastwise'
import type { AgentOptions } from 'leastwise/agent'
import { createTestbed } from 'leastwise/testing'
import { onTestFinished } from 'vitest'
import { until } from '../../../../../test/support/until.ts'
import { withoutAnnouncement } from '../../../support/unannounced-restore.ts'

export const [MINUTE_MS, DAY_MS] = [60_000, 86_400_000]
export const place = { directory: 'manager', listen: '127.0.0.1:4242' }
const SHOP = { name: 'shop', zone: 'api', handler: 'shop', monitorMs: 0 }

/** A cluster in a testbed, whose secret `db` is granted to the zone `api`. */
export async function openBed() {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const managerEvents: string[] = []
  const open = async (options: Partial<ManagerOptions<Record<string, never>>> = {}) =>
    await bed.openManager({ ...place, onEvent: ({ event }) => void managerEvents.push(event), ...options })
  let manager = await open()
  await manager.secrets.create({ name: 'db', value: 'amber', zone: 'api' })
  await manager.secrets.grant('db', { zone: 'api' })
  const soon = async (what: string, holds: () => boolean | Promise<boolean>): Promise<unknown> =>
    await until(what, async () => (await holds()) || (await bed.advance(1000).then(() => false)))
  const start = async (directory: string, options: Partial<AgentOptions> = {}) => {
    const events: string[] = []
    const onEvent = ({ event }: { readonly event: string }): void => void events.push(event)
    const agent = await bed.openAgent({ directory, managers: [place.listen], onEvent, ...options })
    const end = agent.closed.catch(errorCodeOf)
    const count = (name: string): number => events.filter((event) => event === name).length
    return { agent, id: agent.id, events, count, end }
  }
  type Started = Awaited<ReturnType<typeof start>>
  const join = async (name: string, terms: object = { zone: 'api' }) => {
    const { token } = await manager.tokens.create({ role: 'worker', labels: { name }, ...terms })
    const node = await start(name, { token })
    await until('the first list', () => node.count('evictions') > 0)
    return node
  }
  const copyState = async () => {
    await manager.close()
    const restore = await bed.backUp('manager')
    manager = await open()
    await soon('all sessions', () => manager.nodes.list({ role: 'worker' }).every(({ state }) => state === 'ready'))
    await bed.advance(2000)
    return restore
  }
  return {
    bed,
    managerEvents,
    manager: () => manager,
    soon,
    start,
    join,
    renew: async ({ id, count }: Started) => {
      const before = count('renewed')
      await soon('the request', async () => await manager.nodes.renew(id).then(() => true))
      await soon('the renewal', () => count('renewed') > before)
    },
    evict: async (id: string, witness: Started) => {
      const before = witness.count('evictions')
      await manager.nodes.evict(id)
      await soon('the list', () => witness.count('evictions') > before)
    },
    leave: async ({ agent }: Started, witness: Started) => {
      const before = witness.count('evictions')
      await agent.leave()
      await soon('the list', () => witness.count('evictions') > before)
    },
    /** Returns the function that restores the backup, and updates the secret. */
    backUp: async () => {
      const restore = await copyState()
      return async (options = {}, meanwhile?: () => Promise<unknown>) => {
        await manager.close()
        await bed.advance(2000)
        await restore()
        await meanwhile?.()
        manager = await open(options)
        await manager.secrets.update('db', 'birch')
      }
    },
    /** Returns the function that puts the present state back without a word, as a dump or a snapshot does. */
    dump: async () => {
      const restore = await copyState()
      return async (options = {}) => {
        await manager.close()
        await bed.advance(2000)
        await withoutAnnouncement(restore)
        manager = await open(options)
      }
    },
    /** Starts a worker that runs version 1 of the service `shop`. `steps` has each start and stop of a copy. */
    openShop: async () => {
      const worker = await join('worker')
      const steps: string[] = []
      worker.agent.run('shop', async ({ spec }, { signal }) => {
        const { version } = spec as { readonly version: number }
        steps.push(`start ${version}`)
        await once(signal, 'abort')
        steps.push(`stop ${version}`)
      })
      const apply = async (version: number, more = {}) =>
        await manager.services.apply({ ...SHOP, spec: { version }, ...more })
      const deploy = async (version: number, more = {}) => {
        await apply(version, more)
        await soon('the update', () => manager.services.inspect('shop').state === 'settled')
      }
      await deploy(1)
      return { worker, steps, apply, deploy }
    },
    /** Stops the manager, and starts it again. */
    restart: async (options = {}) => {
      await manager.close()
      manager = await open(options)
    },
    warning: async (kind: string) => (await manager.status()).cluster?.warnings.find((one) => one.kind === kind),
    audit: async (operation: string) => {
      const records = []
      for await (const record of manager.audit()) if (record.operation === operation) records.push(record)
      return records
    },
    stateOf: ({ id }: { readonly id: string }) => manager.nodes.list({ id })[0]?.state,
    isReady: ({ id }: Started) => manager.nodes.list({ id, state: 'ready' }).length === 1,
    isEvicted: (id: string) => manager.nodes.evictions().nodes.some((one) => one.id === id),
    read: async ({ agent }: Started) => String(await agent.secrets.get('db')),
  }
}
