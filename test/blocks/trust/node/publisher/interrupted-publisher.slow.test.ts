import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { clearWrapper } from 'leastwise/raftlog'
import { createAgeKey, createPublisher, openPublisher } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../support/probes.ts'
import { mountSmallDisk } from '../../../../support/small-disk.ts'
import { tempDir } from '../../../../support/temp-dir.ts'

const WORK = { export: { command: ['/usr/bin/export'] } }

async function create(directory = join(tempDir(), 'trust')) {
  const options = { directory, wrapper: clearWrapper }
  return { options, publisher: await createPublisher(options), pathOf: (name: string) => join(directory, name) }
}

describe('createPublisher in a directory without keys/seen', () => {
  it('finishes its own interrupted creation, and keeps the root', async () => {
    const { options, pathOf } = await create()
    const [root, seen] = [readFileSync(pathOf('public/root.json')), readFileSync(pathOf('keys/seen'))]
    rmSync(pathOf('keys/seen'))
    await expect(openPublisher(options)).rejects.toThrow('if its creation was interrupted, repeat that')
    const publisher = await createPublisher(options)
    expect([readFileSync(pathOf('public/root.json')), readFileSync(pathOf('keys/seen'))]).toEqual([root, seen])
    expect(await publisher.sign(WORK)).toBeNull()
  })

  it('refuses a repository that was used', async () => {
    const { options, publisher, pathOf } = await create()
    await publisher.sign(WORK)
    rmSync(pathOf('keys/seen'))
    await expect(createPublisher(options)).rejects.toThrowCode('STATE_EXISTS')
    expect(existsSync(pathOf('keys/seen'))).toBe(false)
  })

  it('refuses the publication of another operator, and a damaged one', async () => {
    const { pathOf } = await create()
    const directory = tempDir()
    cpSync(pathOf('public'), join(directory, 'public'), { recursive: true })
    await expect(create(directory)).rejects.toThrowCode('STATE_EXISTS')
    writeFileSync(join(directory, 'public/root.json'), '{}')
    await expect(create(directory)).rejects.toThrowCode('STATE_EXISTS')
    expect(existsSync(join(directory, 'keys/seen'))).toBe(false)
  })
})

it('each write of a publisher has a coded error on a full disk, and works later', requires('mount'), async () => {
  const disk = mountSmallDisk()
  const { publisher } = await create(disk.directory)
  await publisher.createZone({ zone: 'pay', rescue: (await createAgeKey()).recipient })
  const calls = [
    ['STATE_FAILED', () => publisher.sign(WORK)],
    ['STATE_FAILED', () => publisher.renew()],
    ['STATE_FAILED', () => publisher.seal({ zone: 'pay', name: 'card', value: '4242' })],
    ['STATE_FAILED', () => publisher.addReader({ zone: 'pay', name: 'first' })],
    ['STATE_FAILED', () => publisher.createZone({ zone: 'pay', newKey: true })],
    ['KEY_FILE_WRITE_FAILED', () => publisher.createKey()],
  ] as const
  for (const [code, call] of calls) {
    disk.fill()
    await expect(call()).rejects.toThrowCode(code)
    disk.free()
    await call()
  }
})
