import { describe, expect, it } from 'vitest'
import { isUndialable, withDialableAddresses } from '../../packages/swarm/src/manager/dispatch.ts'
import { probeAgent } from '../support/swarm-probe.ts'
import { startManager } from '../support/swarm-server.ts'

const peer = (address: string) => ({ nodeId: 'm', address, weight: 1 })

describe('manager addresses', () => {
  it.each(['0.0.0.0:2377', '[::]:2377', '[::0]:2377', '[::ffff:0.0.0.0]:2377', '192.0.2.1:0', 'manager:0', '', 'x'])(
    'recognizes that a node cannot connect to "%s"',
    (address) => {
      expect(isUndialable(address)).toBe(true)
    },
  )

  it.each(['127.0.0.1:2377', '[::1]:2377', '[fe80::1%eth0]:2377', 'manager_1:1'])(
    'the address %s, which a node can dial, is sent to the node unchanged',
    (address) => {
      expect(withDialableAddresses([peer(address)], '192.0.2.9:4242')).toEqual([peer(address)])
    },
  )

  it('replaces unusable addresses with the address that the node connected to, and removes duplicates', () => {
    expect(withDialableAddresses([peer('0.0.0.0:1'), peer('[::]:1'), peer('a:1')], '192.0.2.9:4242')).toEqual([
      peer('192.0.2.9:4242'),
      peer('a:1'),
    ])
  })

  it("a node that connected by URL receives the managers' URLs, and a node that connected directly receives their TCP addresses", () => {
    const managers = [peer('a:1'), peer('https://b/c'), peer('d:1')] as const
    expect(withDialableAddresses(managers, 'a:1')).toEqual([peer('a:1'), peer('d:1')])
    expect(withDialableAddresses(managers, 'https://a/c')).toEqual([peer('https://a/c'), peer('https://b/c')])
  })
})

it.each([['0.0.0.0:2377'], ['[::]:0']])(
  'if a manager advertises %s, a node receives the address of its current connection instead',
  async (advertised) => {
    const running = await startManager({ advertised })
    const agent = probeAgent({ credentials: await running.member(), managers: [`localhost:${running.port}`] })
    const { managers } = await agent.next('managers')
    expect(managers.map(({ address }) => address)).toEqual([running.address])
  },
)
