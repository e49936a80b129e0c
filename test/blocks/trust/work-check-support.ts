import { cpSync } from 'node:fs'
import { join } from 'node:path'
import type { MetadataSource } from 'leastwise/trust'
import { directorySource, openWorkCheck, type WorkCheck, type WorkCheckOptions } from 'leastwise/trust/node'
import { onTestFinished } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { collectWarnings } from '../../support/warnings.ts'
import { createSealingZone } from './sealing-support.ts'

export const REPORT = { command: ['/bin/report'] }
export const BILL = {
  command: ['/bin/bill', '--all'],
  env: { MODE: 'live' },
  sealed: { pin: 'card' },
  timeoutMs: 60_000,
}

export const pinFile = (file: Uint8Array): Map<string, Uint8Array> => new Map([['pin', file]])

export const textsOf = (files: ReadonlyMap<string, Uint8Array>): Record<string, string> =>
  Object.fromEntries([...files].map(([name, value]) => [name, Buffer.from(value).toString()]))

/** Signs `REPORT`, and `BILL` with the sealed value `4242`. The checks of `open` ask `server.fetch`, which a test may replace. */
export async function signWork() {
  const zone = await createSealingZone()
  const card = await zone.seal('card', '4242')
  await zone.publisher.sign({ report: REPORT, bill: { ...BILL, zone: 'pay' } })
  const honestFetch = directorySource(zone.published).fetch
  const server = { fetch: honestFetch, requests: [] as string[] }
  const source: MetadataSource = {
    fetch: async (name, maxBytes) => {
      server.requests.push(name)
      return await server.fetch(name, maxBytes)
    },
  }
  const memory = join(tempDir(), 'new/memory')
  const open = async (options: Partial<WorkCheckOptions> = {}): Promise<WorkCheck> => {
    const workCheck = await openWorkCheck({ readerKey: zone.readerKey, directory: memory, source, ...options })
    onTestFinished(workCheck.close)
    return workCheck
  }
  /** Returns a `fetch` that serves the present publication, also after later ones. */
  const keepPublication = (): MetadataSource['fetch'] => {
    const copy = tempDir()
    cpSync(zone.published, copy, { recursive: true })
    return directorySource(copy).fetch
  }
  return { ...zone, card, server, honestFetch, memory, open, keepPublication, warnings: collectWarnings('') }
}
