import { expect, it } from 'vitest'
import { countFreeAddressesBelow } from '../../../../packages/runner/src/containers/network/hold-addresses.ts'

const POOL = { Subnet: '172.18.0.0/16', Gateway: '172.18.0.1' }

it.each([
  ['no gap', [POOL], '172.18.0.3', 0],
  ['gaps', [POOL], '172.18.0.6', 2],
  ['a pool without a gateway', [{ Subnet: POOL.Subnet }], '172.18.0.6', 2],
  ['a range', [{ ...POOL, IPRange: '172.18.5.0/24' }], '172.18.5.1', 1],
  ['a reserved address', [{ ...POOL, AuxiliaryAddresses: { host: '172.18.0.4' } }], '172.18.0.6', 1],
  ['a pool for IPv6', [{ Subnet: 'fd00::/64', Gateway: 'fd00::1' }, POOL], '172.18.0.6', 2],
  ['no pool', null, '172.18.0.6', 0],
  ['a container without an address', [POOL], '', 0],
])('the free addresses below a container are counted on a network with %s', (_, Config, address, free) => {
  const Containers = Object.fromEntries([2, 3, 6, 9].map((last) => [last, { IPv4Address: `172.18.0.${last}/16` }]))
  expect(countFreeAddressesBelow(address, { IPAM: { Config }, Containers })).toBe(free)
})
