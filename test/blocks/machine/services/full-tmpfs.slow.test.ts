// Evictions, renewals and roots reach a service although the tmpfs is full, or else the service refuses each peer.
import { once } from 'node:events'
import {
  chmodSync,
  cpSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  watch,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { rewriteFile } from '../../../../packages/secrets/src/node/tmpfs/rewrite-file.ts'
import { requires } from '../../../support/probes.ts'
import { mountSmallDisk } from '../../../support/small-disk.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { until } from '../../../support/until.ts'
import { call, filesOf, openReplica, openStream, openWorker, serveAs, serviceOf } from './support.ts'

const BILLING = { service: 'billing' }

function copyOfFiles(task: { readonly directory: string }): string {
  const directory = tempDir()
  for (const name of ['service.pem', 'service-ca.pem', 'service-evictions'])
    writeFileSync(join(directory, name), readFileSync(join(task.directory, name)))
  return directory
}

describe('a service on a full tmpfs', requires('tmpfs'), () => {
  it("gets an eviction, also in a program's own copy", requires('mount', 'namespaces'), async () => {
    const disk = mountSmallDisk()
    chmodSync(disk.path, 0o755)
    const replica = await openReplica()
    const honest = await openWorker(replica, 'pay', undefined, { tmpfs: disk.path })
    const stolen = await openWorker(replica)
    const task = await honest.start('billing')
    const billing = await serviceOf(task)
    const url = await serveAs(billing)
    const script = 'read -r _; base64 -w0 "$LEASTWISE_SECRETS_DIR/service-evictions"'
    const { child } = await task.start('sh', ['-c', script], { stdio: ['pipe', 'pipe', 'ignore'] })
    const copy = { ...filesOf(await stolen.start('web')), servername: 'billing' }
    const isCut = await openStream(url, copy)

    disk.fill()
    await replica.ca.evict(stolen.nodeId)
    await until('the cut of the stream', isCut)
    expect(await call(url, copy)).toMatch(/^failed /)
    expect(await call(url, billing.clientOptions(BILLING))).toContain('"billing"')
    const evictions = readFileSync(join(task.directory, 'service-evictions'), 'base64')
    child.stdin!.end('\n')
    expect(await text(child.stdout!)).toBe(evictions)
  })

  it('gets renewals and roots, and onChange names only those', requires('mount'), async () => {
    const disk = mountSmallDisk()
    chmodSync(disk.path, 0o755)
    const replica = await openReplica()
    const worker = await openWorker(replica, 'pay', undefined, { tmpfs: disk.path })
    await replica.secrets.put('db', 'first')
    const task = await worker.start('billing', { files: { password: 'db' } })
    const formerKey = filesOf(task).key
    const changedNames = new Set<string>()
    task.onChange((names) => names.map((name) => changedNames.add(name)))

    // The new password finds no room, so each whole update of the files fails.
    disk.fill()
    await replica.secrets.put('db', 'second')
    await replica.ca.rotateRoot({ exposed: true })
    const bundle = await replica.ca.serviceBundle()
    await until('files with only the new root', () => filesOf(task).ca === bundle)
    expect(filesOf(task).key).not.toBe(formerKey)
    await expect.poll(() => changedNames).toEqual(new Set(['service.pem', 'service-ca.pem']))
    expect(worker.errors).toContainEqual(expect.objectContaining({ code: 'MOUNT_FULL' }))

    disk.free()
    await replica.secrets.put('db', 'third')
    await until('the change of the password', () => changedNames.has('password'))
  })

  it('keeps a file untouched that has the content already', async () => {
    const directory = tempDir()
    const path = join(directory, '..1', 'file')
    mkdirSync(join(directory, '..1'))
    symlinkSync('..1', join(directory, '..data'))
    writeFileSync(path, 'old')
    utimesSync(path, 0, 0)
    await rewriteFile(join(directory, '..data'), 'file', Buffer.from('old'))
    expect(statSync(path).mtimeMs).toBe(0)
    await rewriteFile(join(directory, '..data'), 'file', Buffer.from('new'))
    expect(readFileSync(path, 'utf8')).toBe('new')
  })

  it.each([
    ['missing', (path: string) => rmSync(path)],
    ['cut short', (path: string) => writeFileSync(path, readFileSync(path).subarray(0, -1))],
  ])('refuses and cuts each peer while its evictions are %s', async (_state, damage) => {
    const task = await (await openWorker(await openReplica())).start('billing')
    const directory = copyOfFiles(task)
    const [service, peer] = [await serviceOf({ directory }), await serviceOf(task)]
    const [url, peerUrl] = [await serveAs(service), await serveAs(peer)]
    const isCut = await openStream(url, peer.clientOptions(BILLING))

    damage(join(directory, 'service-evictions'))
    await until('the cut of the stream', isCut)
    expect(await call(url, peer.clientOptions(BILLING))).toMatch(/^failed /)
    expect(await call(peerUrl, service.clientOptions(BILLING))).toBe('failed NODE_HAS_NO_SERVICE')
    await expect(serviceOf({ directory })).rejects.toThrowCode('NODE_HAS_NO_SERVICE')
    cpSync(join(task.directory, 'service-evictions'), join(directory, 'service-evictions'))
    await until('an answer', async () => (await call(url, peer.clientOptions(BILLING))).includes('"billing"'))
  })

  it('cuts no peer when it reads its evictions while the worker writes them', async () => {
    const task = await (await openWorker(await openReplica())).start('billing')
    const directory = copyOfFiles(task)
    const [service, peer] = [await serviceOf({ directory }), await serviceOf(task)]
    const isCut = await openStream(await serveAs(service), peer.clientOptions(BILLING))

    const path = join(directory, 'service-evictions')
    const evictions = readFileSync(path)
    // This watcher begins after that of the service, so the service gets each event first.
    const watcher = watch(directory)
    writeFileSync(path, evictions.subarray(0, -1))
    await once(watcher, 'change').finally(() => watcher.close())
    writeFileSync(path, evictions)
    await sleep(1100)
    expect(isCut()).toBe(false)
  })

  it('is not written through a link that its task has made', async () => {
    const [directory, other] = [tempDir(), tempDir()]
    writeFileSync(join(other, 'file'), 'untouched')
    symlinkSync(other, join(directory, '..1'))
    symlinkSync('..1', join(directory, '..data'))
    await expect(rewriteFile(join(directory, '..data'), 'file', Buffer.from('new'))).rejects.toThrowCode('ENOTDIR')
    expect(readFileSync(join(other, 'file'), 'utf8')).toBe('untouched')
  })
})
