import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connectManager } from 'leastwise/operator'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { systemProcesses } from '../../../../blocks/worker/src/processes/task-processes.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { createSegment } from '../../../../test/peers/support/netns.ts'
import { stateDirectory } from '../../../../test/peers/support/state-directory.ts'
import { until } from '../../../../test/peers/support/until.ts'
import { importBusybox } from '../support/busybox-image.ts'
import { type DockerEngine, processesOf, startDockerd } from '../support/dockerd.ts'
import { type OrchestratorProcess, startManagerProcess, startProcess } from '../support/orchestrator.ts'

const WAIT_MS = 90_000
const SCRIPTS = {
  // The database stops only when the test lets it, and writes each step into its volume.
  '/bin/database': `#!/bin/sh
trap 'echo signal >>/data/log; asked=1' USR1
trap 'echo wrong signal >>/data/log' TERM
echo start >>/data/log
until [ "$asked" ] && [ -e /data/may-end ]; do sleep 0.1; done
echo end >>/data/log`,
  '/bin/start': '#!/bin/sh\ndatabase\necho the next command',
}
const NEEDS = needs('root', 'dockerd', 'docker', 'busybox', 'ip', 'nsenter', 'setpriv', 'unshare')

describePeer('the copies of a service on a real engine', NEEDS, () => {
  const endings: (() => unknown)[] = []
  let engine: DockerEngine
  let manager: Awaited<ReturnType<typeof connectManager>>
  let worker: OrchestratorProcess
  let startWorker: () => Promise<void>
  let volume: string

  const docker = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await engine.docker(args)
    if (code !== 0) throw new Error(`docker ${args.join(' ')}: ${stderr}`)
    return stdout
  }
  const listContainers = async (): Promise<readonly string[]> => (await docker('ps', '-aq')).split('\n').filter(Boolean)
  const untilContainers = async (count: number): Promise<readonly string[]> =>
    await until(`${count} containers`, WAIT_MS, async () => {
      const all = await listContainers()
      return all.length === count && (await docker('ps', '-q')) === all.join('\n') ? all : null
    })
  const readLog = (): string => (existsSync(join(volume, 'log')) ? readFileSync(join(volume, 'log'), 'utf8') : '')
  const untilLog = async (...lines: readonly string[]): Promise<void> => {
    await expect.poll(readLog, { timeout: WAIT_MS }).toBe(`${lines.join('\n')}\n`)
  }
  const letEnd = (): void => {
    writeFileSync(join(volume, 'may-end'), '')
  }
  const startDatabase = async (command: string, stopGraceMs = WAIT_MS): Promise<void> => {
    for (const file of ['log', 'may-end']) rmSync(join(volume, file), { force: true })
    await manager.services.apply({ name: 'db', image: 'localhost:1/db', command: [command], stopGraceMs })
    await untilLog('start')
  }
  const remove = async (name: string): Promise<void> => {
    await manager.services.remove(name)
    await untilContainers(0)
  }

  beforeAll(async () => {
    const [state, segment] = [stateDirectory(), createSegment(['machine'])]
    endings.push(state[Symbol.dispose], segment[Symbol.dispose])
    const here = segment.at('machine')
    engine = await startDockerd(here, { ownMounts: true })
    endings.push(engine.stop)
    await importBusybox(engine, 'busybox', SCRIPTS)
    const base = await docker('create', '--stop-signal=SIGUSR1', 'busybox')
    await docker('commit', base, 'localhost:1/db')
    await docker('commit', '--change=HEALTHCHECK --start-period=5m CMD cat /ready', base, 'localhost:1/web')
    await docker('rm', base)
    await docker('network', 'create', 'inner')
    mkdirSync((volume = join(state.path, 'volume')))
    await docker('volume', 'create', '--opt=type=none', '--opt=o=bind', `--opt=device=${volume}`, 'leastwise-db')
    const managerProcess = await startManagerProcess(`${here.address}:0`, here)
    endings.push(managerProcess[Symbol.asyncDispose])
    manager = await connectManager({ directory: managerProcess.data })
    endings.push(manager.close)
    const token = join(state.path, 'token')
    writeFileSync(token, managerProcess.workerToken, { mode: 0o600 })
    startWorker = async () => {
      const joining = ['--data', join(state.path, 'worker'), '--join', managerProcess.address, '--token-file', token]
      const containers = ['--containers', join(engine.directory, 'docker.sock'), '--container-network', 'inner']
      worker = startProcess(['worker', ...joining, ...containers, '--container-volume', 'db=/data'], here)
      await worker.wait('session')
    }
    await startWorker()
    endings.push(async () => await worker.stop())
  })
  afterAll(async () => {
    for (const end of endings.reverse()) await end()
  })

  it('a killed worker gives its database one stop signal, and the next worker waits for its end', async () => {
    await startDatabase('database')
    await worker.kill()
    await untilLog('start', 'signal')
    await startWorker()
    expect(readLog()).toBe('start\nsignal\n')
    letEnd()
    await untilLog('start', 'signal', 'end', 'start')
    await remove('db')
  })

  it('a database behind a shell gets the stop signal of a killed worker, and is killed after its grace period', async () => {
    await startDatabase('start', 5000)
    await worker.kill()
    await untilContainers(0)
    expect(readLog()).toBe('start\nsignal\n')
    await manager.services.remove('db')
    await startWorker()
  })

  it('the next worker stops the database in order if the helper process was killed too', async () => {
    await startDatabase('start')
    letEnd()
    // The helper of the previous test's worker may be ending.
    const isHelper = (pid: number): boolean =>
      systemProcesses.read(pid, 'cmdline')?.includes('leastwise-keeper') === true
    const helpers = processesOf(engine.directory).filter(isHelper)
    expect(helpers).not.toEqual([])
    for (const pid of helpers) systemProcesses.kill(pid, 'SIGKILL')
    await worker.kill()
    await startWorker()
    await untilLog('start', 'signal', 'end', 'start')
    await remove('db')
  })

  it('a further copy keeps its address when it gets its name, although lower addresses have become free', async () => {
    const web = { name: 'web', image: 'localhost:1/web', command: ['sleep', '600'], stopGraceMs: 0, monitorMs: 0 }
    const makeHealthy = async (id: string): Promise<void> => {
      await docker('exec', id, 'sh', '-c', 'echo >/ready')
      await manager.services.settled('web')
    }
    const endpointOf = async (id: string): Promise<readonly [string, boolean]> => {
      const format = '--format={{json .NetworkSettings.Networks.inner}}'
      const found = JSON.parse(await docker('inspect', format, id)) as { IPAddress: string; Aliases: string[] | null }
      return [found.IPAddress, found.Aliases?.includes('web') === true]
    }
    await manager.services.apply(web)
    const [first = ''] = await untilContainers(1)
    await makeHealthy(first)
    const jobs = [1, 2].map((number) => `job-${number}`)
    for (const job of jobs) await docker('run', '-d', `--name=${job}`, '--network=inner', 'busybox', 'sleep', '600')
    await manager.services.apply({ ...web, replicas: 2 })
    const [second = ''] = await untilContainers(4)
    const [address, isNamed] = await endpointOf(second)
    await docker('rm', '--force', ...jobs)
    await makeHealthy(second)
    expect([isNamed, await endpointOf(second), await listContainers()]).toEqual([
      false,
      [address, true],
      [second, first],
    ])
    await remove('web')
  })
})
