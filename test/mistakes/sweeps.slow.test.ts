// A sweep that finds nothing proves nothing, unless it finds these planted faults.
import { EventEmitter } from 'node:events'
import { expect, it } from 'vitest'
import { expectNoFinding, SWEEPS } from './support/catalogue.ts'
import { signal } from './support/cluster.ts'
import { type Entry, SECRET } from './support/entry.ts'

const later = async <Value>(read: () => Value) => await Promise.resolve().then(read)

function openFaulty() {
  const [roles, events, waiting] = [['worker'], new EventEmitter(), [] as (() => void)[]]
  return {
    zoneOf: async (grant: { zone?: string }) => await later(() => grant.zone),
    store: async (bytes: Uint8Array) => await later(() => [Math.random(), bytes.join()]),
    roles: () => roles,
    batch: async (work: () => void) => {
      if (waiting.push(work) === 1) await later(() => waiting.map((each) => each()))
    },
    listen: (listener: () => void) => void events.on('read', listener),
    read: () => void setImmediate(() => events.emit('read')),
    describe: () => ({ value: new TextEncoder().encode(SECRET) }),
    wait: async (given: AbortSignal) => {
      for (const _ of [1, 2, 3]) if (await later(() => given.aborted)) throw new Error('no code')
    },
    notify: ({ onDone }: { onDone: () => void }) => onDone(),
    knows: (name: string) => name in { web: true },
    count: (text: string) => BigInt(text),
    defaults: () => ({ polluted: Reflect.get({}, 'polluted') as unknown }),
  }
}

type Fault = (block: ReturnType<typeof openFaulty>, host: Parameters<Entry['program']>[0]) => unknown

it.each<[keyof typeof SWEEPS, string, Fault]>([
  ['reused', 'zoneOf 0.zone', async ({ zoneOf }) => await zoneOf({ zone: 'web' })],
  ['reused', 'zoneOf 0.zone', async ({ zoneOf }) => await zoneOf({})],
  ['reused', 'store 0 is wiped', async ({ store }) => await store(Buffer.from('value'))],
  ['reused', 'roles result', ({ roles }) => [roles(), roles()]],
  [
    'context',
    'a callback for',
    async ({ batch }, { together, runsAs }) => await together(async (user) => await batch(() => runsAs(user))),
  ],
  [
    'context',
    'listen 0 runs in the context of read',
    async ({ listen, read }) => await Promise.all([new Promise<void>((heard) => listen(heard)), later(read)]),
  ],
  ['logged', 'describe result.value', ({ describe }) => describe()],
  ['logged', 'count 0 error', ({ count }) => count('1')],
  ['aborted', 'wait gives Error: no code', async ({ wait }) => await wait(signal)],
  ['listeners', 'notify 0.onDone', ({ notify }) => notify({ onDone: () => undefined })],
  ['names', 'knows 0 gives true for constructor', ({ knows }) => knows('web')],
  ['environment', 'defaults result.polluted', ({ defaults }) => defaults()],
])('the sweep %s finds: %s', async (name, finding, fault) => {
  const findings = await SWEEPS[name](
    { program: (host) => fault(host.watch(openFaulty()), host), isPure: true },
    () => false,
  )
  expect([...findings][0]).toContain(finding)
})

it('refuses an exception for a place that does not exist', async () => {
  const sweeping = expectNoFinding(SWEEPS.reused, { program: () => 0, isPure: true }, { 'gone 0': 'live' })
  await expect(sweeping).rejects.toThrow('has not met')
})
