import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { connectManager } from 'leastwise/operator'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { startRegistry } from '../../../../test/peers/support/image-servers.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { createSegment } from '../../../../test/peers/support/netns.ts'
import { stateDirectory } from '../../../../test/peers/support/state-directory.ts'
import { until } from '../../../../test/peers/support/until.ts'
import { importBusybox } from '../support/busybox-image.ts'
import { type DockerEngine, startDockerd } from '../support/dockerd.ts'
import { importImage } from '../support/import-image.ts'
import { startManagerProcess } from '../support/orchestrator.ts'

const WAIT_MS = 60_000
/** A server that needs a moment to finish its work. */
const SERVER = `trap 'sleep 0.3; echo finished; exit 0' TERM; echo serving; while :; do sleep 60 & wait; done`
const SCRIPTS = {
  '/bin/server': `#!/bin/sh\n${SERVER}`,
  '/bin/start': '#!/bin/sh\nserver\necho the next command',
  '/bin/entry': '#!/bin/sh\nmkdir /prepared\nexec /opt/second',
  '/opt/second': '#!/bin/sh\nexec /opt/init',
  '/opt/init': '#!/bin/sh\necho "process $$"',
}
const NEEDS = needs('root', 'dockerd', 'docker', 'docker-registry', 'busybox', 'ip', 'nsenter', 'setpriv', 'unshare')

// The worker runs in a container, so it can neither see nor signal the processes of its tasks.
describePeer('the end of a container on a real engine', NEEDS, () => {
  const endings: (() => unknown)[] = []
  let engine: DockerEngine
  let manager: Awaited<ReturnType<typeof connectManager>>
  let registry: string

  const docker = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await engine.docker(args)
    if (code !== 0) throw new Error(`docker ${args.join(' ')}: ${stderr}`)
    return stdout
  }
  const outputOf = async (taskId: string): Promise<string> => {
    const lines: string[] = []
    for await (const { text } of manager.tasks.output(taskId)) lines.push(text)
    return lines.join('')
  }
  const create = async (command: readonly string[], image = 'busybox', timeoutMs = WAIT_MS): Promise<string> => {
    const task = { image: `${registry}/${image}`, command, timeoutMs, stopGraceMs: 2 * WAIT_MS }
    return (await manager.tasks.create(task, { readyWithinMs: WAIT_MS })).id
  }
  const startServer = async (): Promise<string> => {
    const id = await create(['server'])
    await until('the server', WAIT_MS, async () => (await outputOf(id)).includes('serving') || null)
    return id
  }

  beforeAll(async () => {
    const [state, segment] = [stateDirectory(), createSegment(['machine'])]
    const secrets = mkdtempSync('/dev/shm/worker-')
    endings.push(state[Symbol.dispose], segment[Symbol.dispose], () => {
      rmSync(secrets, { recursive: true, force: true })
    })
    const here = segment.at('machine')
    const server = await startRegistry(state.path, here)
    endings.push(server[Symbol.asyncDispose])
    registry = `127.0.0.1:${server.port}`
    engine = await startDockerd(here, { ownMounts: true })
    endings.push(engine.stop)
    await importBusybox(engine, `${registry}/busybox`, SCRIPTS)
    await importImage(engine, `${registry}/bash`, { programs: ['/bin/sh', '/bin/bash', '/bin/sleep'] })
    const managerProcess = await startManagerProcess(`${here.address}:0`, here)
    endings.push(managerProcess[Symbol.asyncDispose])
    manager = await connectManager({ directory: managerProcess.data })
    endings.push(manager.close)

    const [token, socket] = [join(state.path, 'token'), join(engine.directory, 'docker.sock')]
    writeFileSync(token, (await manager.tokens.create({ role: 'worker' })).token, { mode: 0o600 })
    const shared = [resolve(), process.execPath, '/lib', ...(process.arch === 'x64' ? ['/lib64'] : []), token, socket]
    await docker(
      ...['run', '--detach', '--name=worker', '--network=host', `--volume=${secrets}:${secrets}`],
      ...shared.map((path) => `--volume=${realpathSync(path)}:${path}:ro`),
      ...[`${registry}/busybox`, process.execPath, resolve('manager/packages/cluster/src/leastwise.js'), 'worker'],
      ...['--data', '/data', '--join', managerProcess.address, '--token-file', token],
      ...['--containers', socket, '--secrets', join(secrets, 'secrets')],
    )
  })
  afterAll(async () => {
    for (const end of endings.reverse()) await end()
  })

  it.concurrent.each([
    ['a script', ['start'], 'busybox'],
    ['a pipe', ['sh', '-c', 'server | tee /log; echo the next command'], 'busybox'],
    ['a loop', ['sh', '-c', 'while :; do start; echo the next command; done'], 'busybox'],
    ['npm', ['bash', '-c', `exec -a 'npm start' sh -c 'trap exit TERM; sh -c "$0" & wait' "$0"`, SERVER], 'bash'],
    ['dash', ['sh', '-c', 'sh -c "$0"; echo the next command', SERVER], 'bash'],
    ['bash with a trap for EXIT', ['bash', '-c', 'trap : EXIT; sh -c "$0"; echo the next command', SERVER], 'bash'],
  ])('a program behind %s gets the stop signal, and finishes its work', async (_, command, image) => {
    const id = await create(command, image, 3000)
    await manager.tasks.ended(id)
    expect(await outputOf(id)).toBe('serving\nfinished\n')
  })

  it('a program without a handler ends at the stop signal, also behind a shell', async () => {
    const ended = await manager.tasks.ended(await create(['sh', '-c', 'sleep 600; echo next'], 'busybox', 1000))
    expect(ended).toMatchObject({ state: 'failed', exitCode: 143 })
  })

  it("an init behind two scripts is the container's first process", async () => {
    const { id } = await manager.tasks.ended(await create(['entry']))
    expect(await outputOf(id)).toBe('process 1\n')
  })

  it('a job that docker stop ends has failed, although it exits with 0', async () => {
    const id = await startServer()
    await docker('stop', await docker('ps', '--quiet', `--filter=label=leastwise.task=${id}`))
    const message = 'the container engine has stopped its container'
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'failed', exitCode: null, message })
  })

  it('a worker that is killed with its container leaves no container behind', async () => {
    await startServer()
    await docker('rm', '--force', 'worker')
    await until('no container is left', WAIT_MS, async () => (await docker('ps', '--all', '--quiet')) === '' || null)
    expect(await docker('volume', 'ls', '--quiet')).toBe('')
  })
})
