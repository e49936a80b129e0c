import { appendFileSync, chmodSync, copyFileSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { loadCredentials } from '@leastwise/contract'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { readListedRemovals } from '@leastwise/swarm/restored-managers/offered-list.ts'
import { openKeyFile, systemVerifier } from 'leastwise/identity/node/parts'
import { noEvictions } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { isLinked } from '../../../../blocks/membership/src/recovery/key-links.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { watchForRestores } from '../../../packages/agent/src/directory/owed-offer.ts'
import { deleteSignedLists, openSignedLists } from '../../../packages/agent/src/directory/signed-lists.ts'
import { readOfferedLists } from '../../../packages/swarm/src/node/client/session/eviction-offers.ts'
import facts from '../../vectors/cluster/returning-node/facts.json' with { type: 'json' }

const KEY_SAMPLE = join(import.meta.dirname, '../../../../test/vectors/identity/key-with-links')

function copySample(): string {
  const directory = tempDir()
  copyData(join(import.meta.dirname, '../../vectors/cluster/returning-node'), directory)
  chmodSync(directory, 0o700)
  return directory
}

it('a node loads the key links from a key file of release 0.6', async () => {
  const copy = join(tempDir(), 'node.key')
  copyFileSync(join(KEY_SAMPLE, 'node.key'), copy)
  chmodSync(copy, 0o600)
  const { keyLinks, clusterId, nodeId, certificateChain } = (await loadCredentials(await openKeyFile(copy)))!
  const from = parseCertificateChain(readFileSync(join(KEY_SAMPLE, 'first-certificate.pem'), 'utf8'))[0]!
  const to = parseCertificateChain(certificateChain)[0]!
  expect(await isLinked(keyLinks!, { clusterId, nodeId, from, to }, systemVerifier)).toBe(true)
})

describe('the signed lists of evictions in the directory of a node', () => {
  it('name the removed nodes in a file of release 0.6', async () => {
    const listed = (await openSignedLists(copySample()).read()).map(readListedRemovals)
    expect(listed.flatMap(({ removals }) => removals.map(({ nodeId }) => nodeId))).toEqual(facts.removed)
    for (const { provenSigner } of listed) expect(await provenSigner(systemVerifier)).not.toBeNull()
  })

  it('outlast a write that was cut off', async () => {
    const directory = tempDir()
    const lists = openSignedLists(directory)
    await lists.keep(Buffer.from('first'))
    appendFileSync(join(directory, 'evictions.signed'), '\nc2Vj')
    await lists.keep(Buffer.from('third'))
    expect((await lists.read()).map(String)).toEqual(['first', 'third'])
  })

  it('stay below three megabytes, and an offer has the newest megabyte', async () => {
    const directory = tempDir()
    const lists = openSignedLists(directory)
    for (let number = 0; number < 50; number += 1) await lists.keep(Buffer.alloc(100_000, number))
    expect(statSync(join(directory, 'evictions.signed')).size).toBeLessThan(3_000_000)
    expect((await readOfferedLists(lists)).map(([first]) => first)).toEqual([49, 48, 47, 46, 45, 44, 43, 42, 41, 40])
  })

  it('are owed from before the save of a number that has jumped, until their delivery or the end of the identity', async () => {
    const directory = tempDir()
    const lists = openSignedLists(directory)
    const viewAt = (sequence: number, size = 1) => ({ ...noEvictions, sequence, set: { size } as never })
    const isOwedAfter = async (saved: ReturnType<typeof viewAt> | null, sequence: number) => {
      await watchForRestores(lists, saved)(viewAt(sequence))
      return openSignedLists(directory).isOwed()
    }
    expect(await isOwedAfter(viewAt(1), 1000), 'without lists').toBe(false)
    await lists.keep(Buffer.from('list'))
    expect([await isOwedAfter(viewAt(1), 2), await isOwedAfter(null, 1000)]).toEqual([false, false])
    expect(await isOwedAfter(viewAt(1), 3)).toBe(true)
    await lists.setOwed(false)
    expect([lists.isOwed(), await isOwedAfter(viewAt(1), 3)]).toEqual([false, true])
    deleteSignedLists(directory)
    expect(lists.isOwed()).toBe(false)
  })

  it('are not written through a symbolic link', requires('POSIX'), async () => {
    const directory = tempDir()
    writeFileSync(join(directory, 'other'), '')
    symlinkSync('other', join(directory, 'evictions.signed'))
    await expect(openSignedLists(directory).keep(Buffer.from('list'))).rejects.toMatchObject({ code: 'ELOOP' })
    expect(readFileSync(join(directory, 'other'), 'utf8')).toBe('')
  })
})
