import { fchmodSync, fstatSync } from 'node:fs'
import type { Writable } from 'node:stream'
import type { ParseArgsConfig } from 'node:util'
import { ClusterError } from '@leastwise/contract'
import type { Publisher, Sealer, ZoneFacts } from '@leastwise/trust/node'
import { type ParsedArguments, readStringOption } from '../../flags/command.ts'
import { formatTable } from '../../output/table.ts'

/** What a `trust` command for a zone prints besides its outcome. */
export interface ZoneResult {
  /** A new reader key. It is then the only text on standard output. */
  readonly readerKey?: string
  /** The paths of the keys that `trust init --zone` has written. */
  readonly keyFiles?: { readonly rescue: string; readonly reader: string }
  /** The command that the operator has to run next. */
  readonly next?: string
}

export interface ZoneCommand {
  readonly options?: NonNullable<ParseArgsConfig['options']>
  readonly words: readonly [least: number, most: number]
  readonly act: (sealer: Publisher & Sealer, words: readonly string[], given: ParsedArguments) => Promise<ZoneResult>
}

/** After a change of the zone key, nodes refuse the files that the managers have. */
async function suggestSendingAgain(sealer: Publisher, zone: string): Promise<ZoneResult> {
  const { zones = [] } = await sealer.status()
  const hasSecrets = zones.some((each) => each.zone === zone && each.secrets.length > 0)
  return hasSecrets ? { next: `secret seal --again --trust DIR --zone ${zone}` } : {}
}

export const ZONE_COMMANDS: Readonly<Record<string, ZoneCommand>> = {
  zone: {
    options: { rescue: { type: 'string' }, replace: { type: 'boolean' } },
    words: [1, 1],
    act: async (sealer, [zone = ''], given) => {
      const [rescue, replace] = [readStringOption(given, 'rescue'), given.options['replace'] === true]
      if (rescue === undefined && !replace)
        throw new ClusterError('USAGE', '--rescue is missing; make a key with age-keygen, and give its public key')
      await sealer.createZone({ zone, ...(rescue === undefined ? {} : { rescue }), replace, newKey: replace })
      return replace ? await suggestSendingAgain(sealer, zone) : {}
    },
  },
  'reader add': {
    words: [2, 2],
    act: async (sealer, [zone = '', name = '']) => ({ readerKey: await sealer.addReader({ zone, name }) }),
  },
  'reader rm': {
    words: [2, 2],
    act: async (sealer, [zone = '', name = '']) => {
      await sealer.removeReader({ zone, name })
      return await suggestSendingAgain(sealer, zone)
    },
  },
}

/** Makes a file private if standard output is redirected to it. A shell creates such a file readable for all users. */
export function restrictRedirectedOutput(stdout: Writable): void {
  try {
    if (stdout === process.stdout && fstatSync(process.stdout.fd).isFile()) fchmodSync(process.stdout.fd, 0o600)
  } catch {
    // The key is printed anyway, because it exists nowhere else. A worker refuses a file that is open to all users.
  }
}

export const formatZones = (zones: readonly ZoneFacts[]): string =>
  formatTable(
    ['ZONE', 'READERS', 'SEALED SECRETS'],
    zones.map(({ zone, readers, secrets, rotating }) => [
      zone,
      readers.join(', ') || '-',
      secrets.map((name) => (rotating.includes(name) ? `${name} (two values)` : name)).join(', ') || '-',
    ]),
  )
