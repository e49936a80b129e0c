import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { openCa } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'

const NODE_ID = 'a'.repeat(25)

/** Opens a CA whose file has several records, so that `close` would rewrite it. */
async function openChangedCa() {
  const directory = tempDir()
  const ca = await openCa({ directory })
  const path = `${directory}/ca.state`
  const backup = readFileSync(path)
  await ca.evict(NODE_ID)
  return { directory, ca, path, backup }
}

describe('close', requires('POSIX'), () => {
  it('leaves the file alone once it has lost the lock, as to another machine', async () => {
    const { directory, ca, path } = await openChangedCa()
    const before = readFileSync(path)
    rmSync(`${directory}/ca.sock`)
    await ca.close()
    expect(readFileSync(path)).toEqual(before)
  })

  it('does not undo a restore', async () => {
    const { ca, path, backup } = await openChangedCa()
    writeFileSync(path, backup)
    await ca.close()
    expect(readFileSync(path)).toEqual(backup)
  })

  it('does not bring a deleted file back', async () => {
    const { ca, path } = await openChangedCa()
    rmSync(path)
    await ca.close()
    expect(existsSync(path)).toBe(false)
  })

  it('otherwise leaves one record', async () => {
    const { ca, path } = await openChangedCa()
    await ca.close()
    expect(readFileSync(path, 'utf8').trimEnd().split('\n')).toHaveLength(2)
  })
})
