import { mkdirSync, readdirSync, statSync, truncateSync } from 'node:fs'
import { createUnlockKey, openManager, openNode, restoreManager } from 'leastwise'
import { postgresLog } from 'leastwise/postgres'
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { collectWarnings } from '../../../../test/support/warnings.ts'

const listen = '127.0.0.1:0'

beforeEach(() => {
  const before = process.cwd()
  process.chdir(tempDir())
  onTestFinished(() => process.chdir(before))
  collectWarnings()
})

it('a manager with an undefined unlock key creates nothing, but opens a stored cluster', async () => {
  const unset = { directory: 'data', listen, unlockKey: undefined as never }
  await expect(openManager(unset)).rejects.toThrow('unlockKey is undefined')
  expect(readdirSync('.')).toEqual([])
  const first = await openManager({ directory: 'data', listen })
  await first.close()
  await using second = await openManager(unset)
  expect(second.clusterId).toBe(first.clusterId)
})

it.each(['~/data', '.next/data'])('a manager does not create %s, but founds a cluster in it', async (directory) => {
  await expect(openManager({ directory, listen })).rejects.toThrowCode('DATA_DIRECTORY_MISSING')
  expect(readdirSync('.')).toEqual([])
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  await (await openManager({ directory, listen })).close()
  expect(readdirSync(directory)).toContain('state')
})

it('a restore does not create .next/data, but fills it', async () => {
  const unlockKey = createUnlockKey()
  await using manager = await openManager({ directory: tempDir(), listen, unlockKey })
  const { file, digest } = await manager.backup(`${tempDir()}/backup`)
  const options = { file, digest, unlockKey, directory: '.next/data' }
  await expect(restoreManager(options)).rejects.toThrowCode('DATA_DIRECTORY_MISSING')
  mkdirSync(options.directory, { recursive: true, mode: 0o700 })
  expect((await restoreManager(options)).nodeId).toBe(manager.id)
})

it('a copy of a closed manager is refused if its last changes are cut off', async () => {
  const manager = await openManager({ directory: 'data', listen })
  await manager.tokens.create({ role: 'worker' })
  await manager.close()
  const segments = readdirSync('data/state/log').filter((name) => name.endsWith('.log'))
  const lastFilled = `data/state/log/${segments.sort().at(-2)}`
  truncateSync(lastFilled, statSync(lastFilled).size - 100)
  await expect(openManager({ directory: 'data', listen })).rejects.toThrow('truncated')
})

it('a node does not create a path that no shell has expanded', async () => {
  await using manager = await openManager({ directory: tempDir(), listen })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const opening = openNode({ directory: '$DATA', managers: [manager.address], token })
  await expect(opening).rejects.toThrowCode('DATA_DIRECTORY_MISSING')
  expect(readdirSync('.')).toEqual([])
})

it.each(['escapeLiteral', 'release', 'rollback'])('postgresLog refuses a connection with the method %s', (method) => {
  const pool = { query: vi.fn(), [method]: vi.fn() }
  expect(() => postgresLog({ pool })).toThrow(TypeError)
  expect(() => postgresLog({ pool })).toThrow('a single connection')
})
