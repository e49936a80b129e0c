import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { collectWarnings } from '../../../support/warnings.ts'
import { move, NEW, openServer, reopen, type Storage } from './support.ts'

/** The text of each file, or the records of each block in base64. */
type Stored = { readonly files: Record<string, string> } | { readonly records: Record<string, readonly string[]> }
interface Sample {
  readonly title: string
  readonly clusterId: string
  readonly source: Stored
  readonly target: Stored
}

const SAMPLES = JSON.parse(
  readFileSync(join(import.meta.dirname, '../../../vectors/identity/unfinished-moves.json'), 'utf8'),
) as readonly Sample[]

async function load(stored: Stored): Promise<Storage> {
  if ('files' in stored) {
    const { directory } = NEW.directory()
    for (const [name, text] of Object.entries(stored.files)) writeFileSync(join(directory, name), text, { mode: 0o600 })
    return { directory }
  }
  const { store } = NEW.store()
  for (const [name, records] of Object.entries(stored.records))
    for (const [index, text] of records.entries()) await store.append(name, index, Buffer.from(text, 'base64'))
  return { store }
}

describe.each(SAMPLES)('the stored sample of an unfinished move $title', ({ clusterId, source, target }) => {
  it.each(['finished', 'undone'])('opens on neither side, and has its whole state when it is %s', async (way) => {
    collectWarnings()
    const [from, to] = [await load(source), await load(target)]
    await expect(openServer(from)).rejects.toThrow('has moved')
    await expect(openServer(to)).rejects.toThrow('has not arrived')
    await (way === 'finished' ? move(from, to) : reopen(from))
    await using server = await openServer(way === 'finished' ? to : from)
    expect(server.ca.clusterId).toBe(clusterId)
    expect(await server.ca.evictedNodes()).toHaveLength(1)
    expect(server.tokens.list()).toMatchObject([{ zone: 'pay' }])
    expect(await server.secrets.list()).toMatchObject([{ name: 'card' }])
  })
})
