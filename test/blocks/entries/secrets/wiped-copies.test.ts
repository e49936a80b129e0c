import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Secret } from 'leastwise/secrets/parts'
import { describe, expect, it } from 'vitest'
import { decideSecrets, INITIAL_SECRETS } from '../../../../blocks/server/src/secrets/state/secrets-state.ts'
import { holdsExactly } from '../../../../packages/secrets/src/node/tmpfs/placed-files.ts'
import { encodeAnswer } from '../../../../packages/secrets/src/wire/answer.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { watchBuffers } from '../../../support/watched-buffers.ts'

describe('a value stays in no other buffer', () => {
  const bytes = new TextEncoder().encode('a value of a secret..')
  const value = new Secret(bytes)

  it('after it is compared with its file', requires('POSIX'), async () => {
    const directory = tempDir()
    writeFileSync(join(directory, 'a'), bytes, { mode: 0o400 })
    const file = { name: 'a', value, mode: 0o400, uid: null, gid: null }
    const { result, copiesOf } = await watchBuffers(async () => await holdsExactly(directory, [file]))
    expect(result).toBe(true)
    expect(copiesOf(bytes)).toEqual([])
  })

  it('as base64 after the block has encoded its event', async () => {
    const command = { type: 'create', id: 'a', name: 'a', value: bytes, labels: {}, now: 0 } as const
    const { copiesOf } = await watchBuffers(() => decideSecrets(INITIAL_SECRETS, [command]))
    expect(copiesOf(Buffer.from(bytes).toString('base64'))).toEqual([])
  })

  it('after it is encoded in the answer for a node', async () => {
    const changes = [{ action: 'update', item: { kind: 'secret', secret: { id: 'a', name: 'a', value } } }]
    const answer = { tag: null, evictions: '', set: { type: 'complete', appliesTo: '', resultsIn: '1', changes } }
    const { result, copiesOf } = await watchBuffers(() => encodeAnswer('node', answer as never))
    const base64 = Buffer.from(bytes).toString('base64')
    expect(result).toContain(base64)
    expect([...copiesOf(bytes), ...copiesOf(base64)]).toEqual([])
  })
})
