import type { networkInterfaces } from 'node:os'
import { expect, it } from 'vitest'
import { chooseAdvertisedAddresses } from '../../../packages/manager/src/settings/advertised.ts'

type Interfaces = ReturnType<typeof networkInterfaces>

const at = (address: string, internal = false) => ({
  ...{ address, internal, netmask: '', mac: '', cidr: null },
  ...(address.includes(':') ? { family: 'IPv6' as const, scopeid: 0 } : { family: 'IPv4' as const }),
})
const interfaces: Interfaces = {
  lo: [at('127.0.0.1', true), at('::1', true)],
  eth0: [at('fe80::1'), at('fd00::5'), at('10.0.0.5')],
}

it('a manager that listens on one address advertises that address and its actual port', () => {
  const address = { here: '10.0.0.5:4242', elsewhere: '10.0.0.5:4242' }
  expect(chooseAdvertisedAddresses({ host: '10.0.0.5', port: 0 }, 4242, interfaces)).toEqual(address)
  expect(chooseAdvertisedAddresses({ host: '10.0.0.5', port: 4242 }, 1, interfaces)).toEqual(address)
})

it.each([
  ['0.0.0.0', interfaces, '10.0.0.5:4242'],
  ['::', interfaces, '10.0.0.5:4242'],
  ['::', { eth0: [at('fe80::1'), at('fd00::5')] }, '[fd00::5]:4242'],
  ['0.0.0.0', { lo: [at('127.0.0.1', true)] }, '127.0.0.1:4242'],
] as const)(
  'a manager that listens on all addresses (%s) advertises an address to which other machines can connect',
  (host, known, expected) => {
    expect(chooseAdvertisedAddresses({ host, port: 0 }, 4242, known as unknown as Interfaces).elsewhere).toBe(expected)
  },
)
