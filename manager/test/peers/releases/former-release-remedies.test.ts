import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createUnlockKey, type Manager, openManager } from 'leastwise'
import type { openAgent } from 'leastwise/agent'
import { etcdLog } from 'leastwise/etcd'
import type { systemTrust } from 'leastwise/trust/node'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { openDirectory } from '../../../../test/blocks/trust/leak-support.ts'
import { formerRelease, lacksFormerRelease } from '../../../../test/peers/support/former-release.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { BUILD_LIMIT_MS, installProject } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { startEtcd } from '../../../examples/demo/etcd-members.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { rotateRoot } from '../../support/rotate-root.ts'
import { etcdOptions } from '../support/etcd-options.ts'

interface Release {
  readonly openManager: typeof openManager
  readonly openAgent: typeof openAgent
  readonly etcdLog: typeof etcdLog
  readonly systemTrust: typeof systemTrust
}

const newPlace = () => ({ directory: tempDir(), listen: '127.0.0.1:0' })

function closedAtEnd<Opened extends Pick<Manager, 'close'>>(opened: Opened): Opened {
  onTestFinished(opened.close)
  return opened
}

describePeer('the remedies after a theft, beside the last release', lacksFormerRelease(), () => {
  let projects = ''
  let former: Release
  beforeAll(async () => {
    projects = mkdtempSync(join(tmpdir(), 'lw-'))
    await installProject(join(projects, 'former'), [], await formerRelease())
    const load = createRequire(join(projects, 'former', 'package.json'))
    const entries = ['', '/agent', '/etcd', '/trust/node'].map((path) => load(`leastwise${path}`) as object)
    former = Object.assign({}, ...entries) as Release
  }, 2 * BUILD_LIMIT_MS)
  afterAll(() => {
    rmSync(projects, { recursive: true, force: true })
  })

  async function joinFormerWorker(manager: Manager, more: object = {}) {
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'shop' })
    return closedAtEnd(await former.openAgent({ directory: tempDir(), managers: [manager.address], token, ...more }))
  }

  describePeer('during a rolling upgrade', needs('etcd'), () => {
    it('an older manager signs after a third rotation, and its removal keeps its blast radius', async () => {
      const etcd = await startEtcd(tempDir())
      onTestFinished(etcd.close)
      const options = etcdOptions(etcd.managerArguments)
      const manager = closedAtEnd(
        await openManager({ ...newPlace(), log: etcdLog(options), unlockKey: createUnlockKey() }),
      )
      const { token } = await manager.tokens.create({ role: 'manager' })
      const joining = { log: former.etcdLog(options), managers: [manager.address] as const, token }
      const older = closedAtEnd(await former.openManager({ ...newPlace(), ...joining }))
      await joinFormerWorker(manager)
      for (let count = 0; count < 2; count += 1) await rotateRoot(manager)
      const leaked = manager.ca.info().fingerprint
      await rotateRoot(manager, { exposed: true })
      await older.sync()
      expect(older.ca.info().fingerprint).not.toBe(leaked)
      await joinFormerWorker(older)
      await manager.nodes.evict(older.id)
      expect((await manager.nodes.blastRadius(older.id)).map(({ kind }) => kind)).toContain('root')
    })
  })

  it.each(['signed work', 'the last version number'])(
    "an older manager and worker take the replacement of a thief's publication with %s",
    async (forged) => {
      const [own, place] = [await openDirectory(), newPlace()]
      await own.sign({ bill: { handler: 'bill' }, refund: { handler: 'refund' } })
      const thief = await openDirectory(own)
      if (forged === 'signed work') await thief.sign({ mine: { handler: 'mine' } })
      else await thief.forge({}, Number.MAX_SAFE_INTEGER)
      const manager = closedAtEnd(await former.openManager(place))
      await manager.syncPublication(thief)
      const trust = { root: own.files().get('root.json'), ...former.systemTrust({ file: join(tempDir(), 'seen') }) }
      const worker = await joinFormerWorker(manager, { trust })
      for (const name of ['bill', 'refund', 'mine']) worker.run(name, () => ({}))
      const runs = async (handler: string): Promise<boolean> =>
        (await manager.tasks.ended((await manager.tasks.create({ handler, zone: 'shop' })).id)).state === 'complete'
      expect([await runs('refund'), await runs('mine')]).toEqual([true, forged === 'signed work'])
      const replace = async () =>
        await operate(['trust', 'renew', own.directory, '--replace', '--data', place.directory])
      expect((await replace()).stderr).toContain('PUBLICATION_BEHIND')
      await own.sign({ refund: null })
      await own.rotateAll('targets', 'snapshot', 'timestamp')
      expect(await replace()).toMatchObject({ code: 0 })
      await until('the revocation', async () => !(await runs('refund')))
      expect([await runs('bill'), await runs('mine')]).toEqual([true, false])
    },
  )
})
