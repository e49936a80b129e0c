// The calls that start a process run in a shell, in a directory whose name needs quotes.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createUnlockKey, openManager } from 'leastwise'
import { expect, it, onTestFinished } from 'vitest'
import { closedAtEnd } from '../../../../test/blocks/machine/support.ts'
import { jobClaims } from '../../../../test/support/jwt-issuer.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { ISSUER, signer } from '../../cluster/support/join-rule-rig.ts'
import { startCommand } from '../../cluster/support/run-support.ts'
import { MockEngine, mockDigestOf } from '../../support/mock-engine.ts'
import { fillIn, findCall, page, pageFrom, type Values } from './calls.ts'
import { follow, readConsole, run, useManagerIn } from './support.ts'

const LEASTWISE = resolve(import.meta.dirname, '../../../packages/cluster/src/leastwise.js')

async function openMachine() {
  const [cwd, unlockKey] = [join(tempDir(), "ada's files"), createUnlockKey()]
  mkdirSync(cwd)
  const manager = closedAtEnd(
    await openManager({ directory: useManagerIn(tempDir()), listen: '127.0.0.1:0', unlockKey }),
  )
  const save = (name: string, text: string): void => writeFileSync(join(cwd, name), text, { mode: 0o600 })
  const launch = (text: string, start: string, values: Values = {}) => {
    const script = `cd "$0" && exec "$@" ${fillIn(findCall(text, start), values).join(' ')}`
    const started = startCommand(['/bin/sh', '-c', script, cwd, process.execPath, LEASTWISE])
    const stop = async (): Promise<void> => {
      started.child.kill()
      await started.ended
    }
    onTestFinished(stop)
    return { ...started, stop }
  }
  const worker = async () =>
    await until('the worker', () => manager.nodes.list({ role: 'worker', state: 'ready' })[0] ?? null)
  return { cwd, unlockKey, manager, save, launch, worker }
}

it('the hints restore, start and unlock a manager with its secrets', async () => {
  const { cwd, unlockKey, manager, save, launch } = await openMachine()
  await manager.secrets.import('db=heron', { grant: { zone: 'api' } })
  const [secrets, { digest }] = [await run('secret ls --json'), await manager.backup(join(cwd, 'manager.backup'))]
  await manager.close()
  save('unlock-key', unlockKey)
  const values = { DIGEST: digest, manager: '"$PWD/m"' }
  const restored = await launch(page('operations/recovery.md'), 'restore', values).ended
  const startLocked = async () => {
    const started = launch(restored.stdout, 'manager', { 'HOST:PORT': '127.0.0.1:0' })
    return { ...started, hint: (await started.printed(/(leastwise unlock .*)\n/))[0]! }
  }
  const first = await startLocked()
  expect(await launch(first.hint, 'unlock', { 'FILE-WITH-THE-KEY': 'unlock-key' }).ended).toMatchObject({ code: 0 })
  await first.stop()
  await startLocked()
  useManagerIn(join(cwd, 'm'))
  await follow(await run('status'), 'unlock', { 'FILE-WITH-THE-KEY': unlockKey })
  expect(await run('secret ls --json')).toBe(secrets)
})

it('the hints lead from an empty cluster to the output of a task', requires('tmpfs'), async () => {
  const { manager, save, launch, worker } = await openMachine()
  const created = await follow(await run('status'), 'token create')
  save('FILE', created.split('\n')[0]!)
  launch(created, 'worker')
  await worker()
  const [empty, words] = [await run('task ls'), ['heron', 'egret']]
  for (const word of words) await follow(empty, 'task run', { COMMAND: ['/bin/echo', word] })
  const [task, other] = await Promise.all(manager.tasks.list().map(async ({ id }) => await manager.tasks.ended(id)))
  const text = await readConsole(manager, `/tasks/${task!.id}`)
  expect(await follow(text, 'task logs')).toMatch(/^(heron|egret)\n$/)
  await follow(text, 'task rm')
  expect(manager.tasks.list()).toMatchObject([{ id: other!.id }])
})

it('the hint of a new join rule starts a worker in its zone', requires('tmpfs'), async () => {
  const { cwd, manager, save, launch, worker } = await openMachine()
  save('keys', signer.keys)
  const call = `join-rule create ci --issuer ${ISSUER} --keys KEYS --github-repository-id 4711 --zone ci`
  const created = await run(call, { KEYS: join(cwd, 'keys') })
  save('FILE', signer.sign(jobClaims(ISSUER, /audience (\S+)/.exec(created)![1]!, Date.now())))
  launch(created, 'worker', { 'HOST:PORT': manager.address })
  expect(await worker()).toMatchObject({ zone: 'ci' })
})

it('the worker of the page on volumes offers its volume', requires('tmpfs'), async () => {
  const [engine, { manager, save, launch, worker }] = [await MockEngine.start(), await openMachine()]
  save('token', (await manager.tokens.create({ role: 'worker' })).token)
  const text = pageFrom('guides/containers.md', 'Volumes')
  // The worker must reach neither the engine of this machine, nor another host.
  const values = { '10.0.0.1:4242': manager.address, '/run/docker.sock': engine.socket }
  expect(findCall(text, 'worker').split(' ')).toEqual(expect.arrayContaining(Object.keys(values)))
  launch(text, 'worker', values)
  const { id } = await worker()
  for (const tag of ['11', mockDigestOf('db')]) engine.registry.set(`registry.test/db:${tag}`, mockDigestOf('db'))
  await manager.services.apply({ name: 'mysql', image: 'registry.test/db:11', monitorMs: 0, stopGraceMs: 0 })
  expect(await manager.services.settled('mysql')).toMatchObject({ volumeNodeIds: [id] })
})

it('the collector of the page on the audit trail gets earlier and later records', async () => {
  const { launch } = await openMachine()
  for (const name of ['first', 'earlier']) await run(`secret create ${name} < heron`)
  const { printed, stop, ended } = launch(page('operations/operators.md'), 'audit --after 4711', { 4711: '1' })
  await printed(/earlier/)
  await run('secret create later < heron')
  await printed(/later/)
  await stop()
  expect((await ended).stdout).not.toContain('heron')
})
