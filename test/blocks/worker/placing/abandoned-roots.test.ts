import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { wipeAbandonedRoots, wipeOtherRoots } from '../../../../blocks/worker/src/placing/abandoned-roots.ts'
import { hideOtherRoots, mockFs } from '../../../packages/secrets/node/mock-fs.ts'
import { freshRoot } from '../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../support/probes.ts'

describe('the sweep for the secrets of dead workers', requires('tmpfs'), () => {
  let [parent, root] = ['', '']
  beforeEach(() => {
    hideOtherRoots()
    parent = freshRoot()
    root = join(parent, 'leastwise-worker')
    mkdirSync(parent, 0o700)
    mockFs('readdirSync', parent, () => ['leastwise-worker.alive'])
  })

  async function sweep(): Promise<unknown[]> {
    const reports: unknown[] = []
    await wipeOtherRoots('', (...report) => reports.push(report), [parent])
    return reports
  }

  it('wipes the directory of a worker only after its end', async () => {
    mkdirSync(root, 0o700)
    const end = await wipeAbandonedRoots(root, () => undefined)
    const whileAlive = await sweep().finally(end)
    expect([whileAlive, existsSync(root)]).toEqual([[], true])
    expect([await sweep(), existsSync(root)]).toEqual([[[root, null]], false])
  })

  it('wipes each directory although the listener throws', async () => {
    const other = freshRoot()
    const roots = [root, join(other, 'leastwise-worker')]
    for (const each of roots) mkdirSync(each, { recursive: true, mode: 0o700 })
    writeFileSync(`${roots[1]}.alive`, '')
    const fail = () => {
      throw new Error('no logger')
    }
    await expect(wipeOtherRoots('', fail, [parent, other])).rejects.toThrow('no logger')
    expect(roots.filter((each) => existsSync(each))).toEqual([])
  })

  it('leaves the directory of another user alone', async () => {
    mkdirSync(root, 0o700)
    const uid = vi.spyOn(process, 'geteuid').mockReturnValue(54_321)
    onTestFinished(() => uid.mockRestore())
    expect([await sweep(), existsSync(root)]).toEqual([[], true])
  })

  it('does not make a directory of which only the socket is left', async () => {
    writeFileSync(`${root}.alive`, '')
    expect(await sweep()).toEqual([])
  })

  it('leaves a directory alone that has appeared after the sweep looked for its owner', async () => {
    let looks = 0
    mkdirSync(root, 0o700)
    mockFs('lstatSync', root, (found) => (looks++ === 0 ? undefined : found()))
    expect([await sweep(), existsSync(root)]).toEqual([[], true])
  })
})
