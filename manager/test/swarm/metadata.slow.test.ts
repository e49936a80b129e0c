import type { MetadataPort } from 'leastwise/swarm'
import { openManagerLink } from 'leastwise/swarm/node'
import { describe, expect, it } from 'vitest'
import { readMetadata } from '../../packages/swarm/src/node/client/read-metadata.ts'
import { startManager } from '../support/swarm-server.ts'

const partsOf = (...parts: readonly Uint8Array[]): MetadataPort => ({
  read: async function* () {
    await Promise.resolve()
    yield* parts
  },
})

/** A node that reads one file. */
async function reading(metadata?: MetadataPort, maxBytes = 100): Promise<Uint8Array | null> {
  const { address, member } = await startManager(metadata === undefined ? {} : { metadata })
  using link = openManagerLink(address, { kind: 'identity', credentials: await member() })
  return await readMetadata(link, { name: 'timestamp.json', maxBytes, signal: AbortSignal.timeout(20_000) })
}

describe('signed metadata from an untrusted manager', () => {
  it('a node reassembles a metadata file from its parts, and gets null for a missing file', async () => {
    expect(await reading(partsOf(Uint8Array.of(1, 2), Uint8Array.of(), Uint8Array.of(3)))).toEqual(
      Uint8Array.of(1, 2, 3),
    )
    expect(await reading(partsOf())).toBeNull()
  })

  it('a node reads at most maxBytes + 1 bytes, even if the stream is endless', async () => {
    let isOver = false
    const endless: MetadataPort = {
      read: async function* () {
        try {
          for (;;) yield await Promise.resolve(new Uint8Array(65_536))
        } finally {
          isOver = true
        }
      },
    }
    expect((await reading(endless, 200_000))?.length).toBe(200_001)
    await expect.poll(() => isOver, { timeout: 20_000 }).toBe(true)
  })

  it('a node refuses a metadata file if one part is too large', async () => {
    await expect(reading(partsOf(new Uint8Array(1_000_000)), 2_000_000)).rejects.toMatchObject({
      code: 'MANAGER_REFUSED',
    })
  })

  it('the error mentions --trust-public if the manager serves no metadata', async () => {
    await expect(reading()).rejects.toMatchObject({
      code: 'MANAGER_REFUSED',
      message: expect.stringContaining('--trust-public') as string,
    })
  })

  it('the manager refuses metadata requests from anonymous clients', async () => {
    const { address, cluster } = await startManager({ metadata: partsOf(Uint8Array.of(1)) })
    const trustBundle = new TextEncoder().encode(cluster.root.pem)
    using link = openManagerLink(address, { kind: 'bundle', trustBundle })
    const asked = readMetadata(link, { name: 'root.json', maxBytes: 9, signal: AbortSignal.timeout(20_000) })
    await expect(asked).rejects.toMatchObject({ code: 'CALLER_ANONYMOUS' })
  })
})
