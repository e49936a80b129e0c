import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { createTrust, findTarget, type Trust } from '../../../blocks/trust/src/index.ts'
import { forge, NOW } from './forge.ts'

const repositories = JSON.parse(
  readFileSync(new URL('../../vectors/trust/notary.json', import.meta.url), 'utf8'),
) as Readonly<Record<string, Readonly<Record<string, string>>>>
const LICENSE = '9395bac6fccb26bcb55efb083d1b4b0fe72a1c25f959f056c016120b3bb56a62'

async function open(name: string, change: (files: Map<string, string>) => void = () => undefined): Promise<Trust> {
  const made = forge('notary')
  made.files.clear()
  for (const [file, text] of Object.entries(repositories[name]!)) made.files.set(file, text)
  change(made.files)
  const trust = await createTrust(Buffer.from(repositories[name]!['root.json']!), made.parts)
  await trust.refresh()
  return trust
}

describe('a repository that Docker Notary wrote', () => {
  it.each(Object.keys(repositories))('verifies: %s', async (name) => {
    const repository = (await open(name)).repository()!
    expect(findTarget(repository, 'LICENSE', NOW)).toEqual([
      { role: 'targets', sha256: LICENSE, length: 11309, custom: null, delegator: null },
    ])
  })

  it('verifies with the RSA certificate of its role for releases', async () => {
    const repository = (await open('docker.com/notary0.3/tst')).repository()!
    expect(findTarget(repository, 'hello', NOW)).toMatchObject([{ role: 'targets/releases', length: 0 }])
  })

  it('is refused when any one letter of a signed part changes', async () => {
    const name = 'docker.com/notary0.3/tst'
    for (const file of ['timestamp.json', 'snapshot.json', 'targets.json']) {
      const text = repositories[name]![file]!
      const changed = text.replace('2116', '2117')
      await expect(open(name, (files) => files.set(file, changed))).rejects.toThrowCode(
        file === 'timestamp.json' ? 'METADATA_UNSIGNED' : 'METADATA_MIXED',
      )
    }
  })

  it('verifies when the last delegation or its last key was taken away, where Notary writes null for the list', async () => {
    const role = { name: 'targets/releases', paths: [''], threshold: 1, keyids: null }
    for (const roles of [null, [role]]) {
      const made = forge('notary')
      made.edits.set('targets', (body) => Object.assign(body, { delegations: { keys: {}, roles } }))
      made.publish()
      const trust = await createTrust(made.pinned(), made.parts)
      expect(findTarget(await trust.refresh(), 'greet', NOW)).toHaveLength(1)
    }
  })
})
