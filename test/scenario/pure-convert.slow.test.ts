import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import { assignmentsOf, type SecretCatalogueState } from 'leastwise/secrets'
import { redeemJoinToken, type TokenRegistry } from 'leastwise/tokens'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { readText } from '../architecture/repository.ts'
import { requires } from '../support/probes.ts'
import { buildPureExample, type PureExample } from '../support/pure-example.ts'
import { tempDir } from '../support/temp-dir.ts'

const SAMPLE = JSON.parse(readText('test/vectors/stores/pure-cluster-0.15.json')) as {
  /** The time at which the sample was made. */
  readonly now: number
  readonly unlockKey: string
  readonly files: Readonly<Record<string, string>>
  readonly root: string
  readonly usedToken: string
  readonly unusedToken: string
  readonly grantedNodeId: string
  readonly evictedNodeId: string
}

let example: PureExample
beforeAll(async () => {
  example = await buildPureExample()
})
afterAll(() => example.remove())

function directoryWithSample(): string {
  const cwd = tempDir()
  mkdirSync(join(cwd, 'old'), { mode: 0o700 })
  for (const [name, base64] of Object.entries(SAMPLE.files))
    writeFileSync(join(cwd, 'old', name), Buffer.from(base64, 'base64'), { mode: 0o600 })
  return cwd
}

const convert = (cwd: string, input: string) =>
  spawnSync(process.execPath, [join(example.folder, 'convert.js'), 'old', 'new'], { cwd, input, encoding: 'utf8' })

// The example runs on Linux.
describe('convert.ts of examples/pure-cluster', requires('tmpfs'), () => {
  it('keeps the CA, tokens, members and secrets of 0.15, and runs only once', async () => {
    const cwd = directoryWithSample()
    expect(() => example.fileStore(join(cwd, 'old'))).toThrow('run convert.js')
    expect(convert(cwd, `${SAMPLE.unlockKey}\n`).status).toBe(0)
    expect(convert(cwd, SAMPLE.unlockKey).stderr).toContain('new already exists')

    const shared = await example.openState(example.fileStore(join(cwd, 'new')), SAMPLE.unlockKey, vi.fn())
    const { root, members, registry, catalogue } = await shared.read()
    expect(root).toBe(SAMPLE.root)
    expect(members).toEqual({
      [SAMPLE.grantedNodeId]: { nodeId: SAMPLE.grantedNodeId, role: 'worker' },
      [SAMPLE.evictedNodeId]: 'evicted',
    })
    const [secret] = assignmentsOf(catalogue as SecretCatalogueState, SAMPLE.grantedNodeId).secrets
    expect(secret?.value.expose((bytes) => Buffer.from(bytes).toString())).toBe('correct horse')

    const ports = { ...systemPorts, now: SAMPLE.now, trustBundle: SAMPLE.root, csr: await createCsr(createNodeKey()) }
    const redeem = (token: string) => redeemJoinToken(registry as TokenRegistry, token, ports)
    expect(redeem(SAMPLE.unusedToken).role).toBe('worker')
    expect(() => redeem(SAMPLE.usedToken)).toThrow(expect.objectContaining({ code: 'TOKEN_EXHAUSTED' }))
  })

  it('writes nothing with a wrong unlock key', () => {
    const cwd = directoryWithSample()
    expect(convert(cwd, generateUnlockKey()).stderr).toContain('KEYS_WRONG')
    expect(readdirSync(cwd)).toEqual(['old'])
  })
})
