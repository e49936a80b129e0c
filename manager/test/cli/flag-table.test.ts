import { describe, expect, it } from 'vitest'
import { readOptionsFromFlags, toParserOptions } from '../../packages/cli/src/flags/flag-table.ts'
import { managerFlags, workerFlags } from '../../packages/cli/src/flags/process-flags.ts'

const managerOptionsFrom = (options: Record<string, string | boolean>): unknown =>
  readOptionsFromFlags(managerFlags, { options, positionals: [], rest: [] })

describe('CLI flag parsing', () => {
  it('converts boolean, number and string flags to options of openManager', () => {
    expect(
      managerOptionsFrom({
        advertise: 'a:1',
        'operator-listen': 'b:2',
        'trust-public': 'trust/public',
        'network-keys': true,
        'max-connections': '20',
        'max-connections-per-address': '3',
        json: true,
      }),
    ).toStrictEqual({
      advertise: 'a:1',
      operatorListen: 'b:2',
      trustPublic: 'trust/public',
      networkKeys: true,
      maxConnections: 20,
      maxConnectionsPerAddress: 3,
    })
  })

  it('sets no option for a flag that is not given', () => {
    expect(managerOptionsFrom({})).toStrictEqual({})
  })

  it('refuses a number below 1, and names the flag', () => {
    expect(() => managerOptionsFrom({ 'max-connections': '0' })).toThrow('--max-connections takes a whole number')
  })

  it('only --secret-source, --tunnel-header, --share and the flags for the containers of one service may be given more than once', () => {
    const options = Object.entries({ ...toParserOptions(managerFlags), ...toParserOptions(workerFlags) })
    expect(options.filter(([, { multiple }]) => multiple).map(([name]) => name)).toEqual([
      'secret-source',
      'tunnel-header',
      'share',
      'container-port',
      'container-volume',
      'container-no-health-check',
    ])
  })
})
