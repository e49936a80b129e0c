import { createTrust, openTrust, type Trust } from 'leastwise/trust'
import { describe, expect, it } from 'vitest'
import { createKey, forge } from '../../forge.ts'

const DISK_FULL = new Error('the disk is full')

/** A node that has pinned a root. The source has the target `greet`, until `withdraw` is called. */
async function pinRoot() {
  const made = forge('tuf')
  const { memory, source } = made.parts
  const faults = { isDiskFull: false, isSourceDown: false, failingWrite: 0 }
  const writes = { count: 0 }
  const save: typeof memory.save = async (bytes) => {
    writes.count += 1
    if (faults.isDiskFull || writes.count === faults.failingWrite) throw DISK_FULL
    await memory.save(bytes)
  }
  const fetch: typeof source.fetch = async (name, maxBytes) => {
    if (faults.isSourceDown) throw new Error('down')
    return await source.fetch(name, maxBytes)
  }
  const parts = { ...made.parts, memory: { load: memory.load, save }, source: { fetch } }
  const withdraw = (): void => {
    made.targets.targets = {}
    for (const role of [made.targets, made.snapshot, made.timestamp]) role.version += 1
    made.publish()
  }
  const trust = await createTrust(made.pinned(), parts)
  return { made, faults, writes, trust, withdraw, restart: async () => await openTrust(parts) }
}

async function followOnFullDisk() {
  const node = await pinRoot()
  await node.trust.refresh()
  node.faults.isDiskFull = true
  return node
}

const signedNames = (trust: Trust): readonly string[] => [...trust.repository()!.targets.metadata.targets.keys()]

describe('a node whose disk is full', () => {
  it('obeys a withdrawal at once, and reports the failed write at each refresh', async () => {
    const { trust, withdraw } = await followOnFullDisk()
    expect(signedNames(trust)).toEqual(['greet'])
    withdraw()
    await expect(trust.refresh()).rejects.toBe(DISK_FULL)
    expect(signedNames(trust)).toEqual([])
    await expect(trust.refresh()).rejects.toBe(DISK_FULL)
  })

  it('does not return to the metadata that it has stored', async () => {
    const { made, faults, trust, withdraw } = await followOnFullDisk()
    const filesBefore = new Map(made.files)
    withdraw()
    await expect(trust.refresh()).rejects.toBe(DISK_FULL)
    for (const [name, text] of filesBefore) made.files.set(name, text)
    await expect(trust.refresh()).rejects.toBe(DISK_FULL)
    faults.isDiskFull = false
    await expect(trust.refresh()).rejects.toThrowCode('METADATA_ROLLED_BACK')
    expect(signedNames(trust)).toEqual([])
  })

  it('follows a root that replaces a key', async () => {
    const { made, trust, withdraw } = await followOnFullDisk()
    made.root.version += 1
    made.targets.keys = [createKey('tuf')]
    withdraw()
    await expect(trust.refresh()).rejects.toBe(DISK_FULL)
    expect(signedNames(trust)).toEqual([])
  })

  it('stores the withdrawal once it has room, also while the source is down', async () => {
    const { faults, writes, trust, withdraw, restart } = await followOnFullDisk()
    withdraw()
    await expect(trust.refresh()).rejects.toBe(DISK_FULL)
    expect(signedNames(await restart())).toEqual(['greet'])

    Object.assign(faults, { isDiskFull: false, isSourceDown: true })
    await expect(trust.refresh()).rejects.toThrowCode('SOURCE_UNREACHABLE')
    expect(signedNames(await restart())).toEqual([])

    faults.isSourceDown = false
    writes.count = 0
    await trust.refresh()
    expect(writes.count).toBe(0)
  })

  it.each([1, 2])('reports the failure of write %i of a refresh, although the next write succeeds', async (nth) => {
    const { faults, writes, trust, withdraw, restart } = await pinRoot()
    await trust.refresh()
    withdraw()
    faults.failingWrite = writes.count + nth
    await expect(trust.refresh()).rejects.toBe(DISK_FULL)
    expect(signedNames(await restart())).toEqual([])
    await trust.refresh()
  })

  it('has no metadata until it has stored some', async () => {
    const { faults, trust } = await pinRoot()
    faults.isDiskFull = true
    for (let attempt = 0; attempt < 2; attempt += 1) {
      await expect(trust.refresh()).rejects.toBe(DISK_FULL)
      expect(trust.repository()).toBeNull()
    }
    faults.isDiskFull = false
    await trust.refresh()
    expect(signedNames(trust)).toEqual(['greet'])
  })
})
