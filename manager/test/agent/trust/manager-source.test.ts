import { expect, it, onTestFinished, vi } from 'vitest'
import {
  createManagerMetadataSource,
  type ManagerMetadataSourceOptions,
} from '../../../packages/peer/src/trust/manager-source.ts'

interface Connection {
  readonly address: string
  state: 'broken' | 'closed' | 'open'
}

/** A source whose managers answer each request with their address. */
function openSource(...addresses: readonly string[]) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const stop = new AbortController()
  onTestFinished(() => {
    stop.abort()
    vi.useRealTimers()
  })
  const connections: Connection[] = []
  const identity = { certificateChain: 'first' }
  const openLink = (address: string) => {
    const connection: Connection = { address, state: 'open' }
    connections.push(connection)
    async function* fetch() {
      if (connection.state !== 'open') throw new Error('the connection is gone')
      yield await Promise.resolve({ part: Buffer.from(address) })
    }
    return { metadata: { fetch }, [Symbol.dispose]: () => (connection.state = 'closed') }
  }
  const options = { credentials: async () => await Promise.resolve(identity), managers: () => addresses, openLink }
  const source = createManagerMetadataSource(options as unknown as ManagerMetadataSourceOptions, stop.signal)
  const refresh = async (): Promise<string> => {
    const file = await source.fetch('timestamp.json', 100)
    source.turn()
    return Buffer.from(file ?? []).toString()
  }
  return { connections, identity, refresh, stop, states: () => connections.map(({ state }) => state) }
}

it('refreshes of signed metadata within a second ask the managers in turn, over one connection to each', async () => {
  const { refresh, states } = openSource('a', 'b')
  expect([await refresh(), await refresh(), await refresh(), await refresh()]).toEqual(['a', 'b', 'a', 'b'])
  vi.advanceTimersByTime(999)
  expect(states()).toEqual(['open', 'open'])
  vi.advanceTimersByTime(1)
  expect(states()).toEqual(['closed', 'closed'])
})

it('a refresh succeeds over a new connection if the kept one has broken', async () => {
  const { refresh, connections, states } = openSource('a')
  await refresh()
  connections[0]!.state = 'broken'
  expect(await refresh()).toBe('a')
  expect(states()).toEqual(['closed', 'open'])
})

it('a node with a renewed certificate opens a new connection, and a node that stops closes it', async () => {
  const { refresh, identity, stop, states } = openSource('a')
  await refresh()
  identity.certificateChain = 'second'
  await refresh()
  expect(states()).toEqual(['closed', 'open'])
  stop.abort()
  expect(states()).toEqual(['closed', 'closed'])
})
