import { describe, expect, it } from 'vitest'
import { createSourceTurns } from '../../packages/peer/src/trust/source-turns.ts'

describe('the sources of a node', () => {
  it('are each read once, the newest first, also behind a failure, and until their processes end', async () => {
    const read: string[] = []
    const sourceAt = (host: string) => ({
      host,
      fetch: async () => {
        read.push(host)
        if (host === 'broken') throw new Error(host)
        return null
      },
    })
    const { source, add, readEach } = createSourceTurns(sourceAt('own'))
    const refresh = async () => await source.fetch('timestamp.json', 1)
    const job = new AbortController()
    for (const place of ['mirror', 'mirror', 'broken']) add({ place, source: sourceAt(place), signal: job.signal })
    await expect(readEach(refresh)).rejects.toThrow('broken')
    job.abort()
    await readEach(refresh)
    expect([read, source.host]).toEqual([['broken', 'mirror', 'own', 'own'], 'own'])
  })
})
