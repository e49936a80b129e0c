import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'

const run = promisify(execFile)

/** A manager as a process, with nobody on it yet. */
export interface Manager {
  readonly name: string
  readonly address: string
  /** A join token for as many workers as come. */
  readonly token: string
  readonly pid: () => number
  /** Ends it and starts it anew on the same state; resolves when it serves. */
  readonly restart: () => Promise<void>
  readonly stop: () => Promise<void>
  /** What a command has to begin with to reach it. */
  readonly near: readonly string[]
}

/** A manager of ours. */
export interface OurManager extends Manager {
  /** Its data directory, where commands reach it. */
  readonly data: string
}

/** The path of the built command `leastwise`. */
export const COMMAND = join(import.meta.dirname, '../../../packages/cluster/src/leastwise.js')

const START_MS = 60_000
const MAX_SAID = 4096

async function ended(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exit = once(child, 'exit')
  child.kill(signal)
  await exit
}

async function patiently<T>(attempt: () => Promise<T>): Promise<T> {
  const end = performance.now() + START_MS
  for (;;)
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() > end) throw error
      await sleep(100)
    }
}

/** The built command, on this machine's loopback. @param options - More of them. */
export async function startOurs(options: readonly string[] = []): Promise<OurManager> {
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-scale-'))
  const data = join(directory, 'manager')
  const start = async (listen: string): Promise<{ readonly child: ChildProcess; readonly address: string }> => {
    // Such as --cpu-prof.
    const child = spawn(
      process.execPath,
      [
        ...(process.env['BENCH_MANAGER_OPTIONS']?.split(' ') ?? []),
        COMMAND,
        'manager',
        '--data',
        data,
        '--listen',
        listen,
        '--json',
        ...options,
      ],
      { stdio: ['ignore', 'pipe', 'inherit'] },
    )
    const address = await new Promise<string>((resolve, reject) => {
      let said = ''
      // To its end: a pipe that nobody empties would hold the manager when it stops.
      child.stdout.setEncoding('utf8').on('data', (text: string) => {
        said = `${said}${text}`.slice(-MAX_SAID)
        const [, ready] = /"event":"ready".*"address":"([^"]+)"/.exec(said) ?? []
        if (ready !== undefined) resolve(ready)
      })
      child.once('exit', () => {
        reject(new Error(`the manager ended at its start: ${said}`))
      })
    })
    return { child, address }
  }
  const first = await start('127.0.0.1:0')
  const { address } = first
  let { child } = first
  const made = await run(process.execPath, [
    ...[COMMAND, 'token', 'create', 'worker', '--ttl', '1h', '--uses', '1000000', '--data', data, '--json'],
  ])
  return {
    name: 'leastwise',
    address,
    data,
    token: (JSON.parse(made.stdout) as { readonly token: string }).token,
    pid: () => child.pid!,
    near: [],
    restart: async () => {
      await ended(child, 'SIGKILL')
      ;({ child } = await start(address))
    },
    stop: async () => {
      await ended(child, 'SIGTERM')
      rmSync(directory, { recursive: true, force: true })
    },
  }
}

/** Debian's own; another build of the same name may come first in the path. */
const DOCKERD = '/usr/sbin/dockerd'
const DOCKER = '/usr/bin/docker'
const HOST = '10.213.251.1'

/** Why there is no stock manager to compare with here; null where there is one. */
export function dockerLack(): string | null {
  if (process.getuid?.() !== 0) return "Docker's manager was not run: it needs root"
  const works = [DOCKERD, DOCKER].every((path) => existsSync(path)) && spawnSync('ip', ['-V']).status === 0
  return works ? null : "Docker's manager was not run: install docker.io and iproute2 of Debian"
}

/** A stock Docker manager in a network namespace of its own. */
export async function startDocker(): Promise<Manager> {
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-scale-'))
  const namespace = `leastwise-${process.pid}-scale`
  const near = ['nsenter', `--net=/run/netns/${namespace}`]
  const docker = async (...args: readonly string[]): Promise<string> =>
    (await run(DOCKER, ['--host', `unix://${directory}/docker.sock`, ...args])).stdout.trim()
  const start = async (): Promise<ChildProcess> => {
    const [program = '', ...rest] = [
      ...[...near, 'setpriv', '--pdeathsig=KILL', DOCKERD, '--iptables=false', '--ip6tables=false', '--bridge=none'],
      ...['--storage-driver=vfs', `--data-root=${directory}/data`, `--exec-root=${directory}/exec`],
      ...[`--pidfile=${directory}/docker.pid`, `--host=unix://${directory}/docker.sock`],
    ]
    const started = spawn(program, rest, { stdio: 'ignore', env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' } })
    await patiently(async () => await docker('version'))
    return started
  }
  const ip = async (...args: readonly string[]): Promise<void> => {
    await run('ip', args)
  }
  await ip('netns', 'add', namespace)
  let child: ChildProcess | null = null
  const stop = async (): Promise<void> => {
    if (child !== null) await ended(child, 'SIGTERM')
    await ip('netns', 'del', namespace)
    // A killed engine leaves its mounts, the innermost last.
    const mounts = readFileSync('/proc/self/mountinfo', 'utf8')
      .split('\n')
      .map((line) => line.split(' ')[4] ?? '')
    for (const mount of mounts.filter((at) => at.startsWith(`${directory}/`)).reverse())
      await run('umount', ['--lazy', mount])
    rmSync(directory, { recursive: true, force: true })
  }
  try {
    await ip('-n', namespace, 'link', 'set', 'lo', 'up')
    await ip('-n', namespace, 'link', 'add', 'one', 'type', 'veth', 'peer', 'name', 'two')
    await ip('-n', namespace, 'address', 'add', `${HOST}/24`, 'dev', 'one')
    for (const end of ['one', 'two']) await ip('-n', namespace, 'link', 'set', end, 'up')
    child = await start()
    const address = `${HOST}:2377`
    await docker('swarm', 'init', '--advertise-addr', HOST, '--listen-addr', address)
    return {
      name: `Docker ${await docker('version', '--format', '{{.Server.Version}}')}`,
      address,
      token: await docker('swarm', 'join-token', '-q', 'worker'),
      pid: () => Number(readFileSync(`${directory}/docker.pid`, 'utf8')),
      near,
      restart: async () => {
        // Killed, it would not come back: what it has started for itself lives on.
        await ended(child!, 'SIGTERM')
        child = await start()
        await patiently(async () => await docker('node', 'ls'))
      },
      stop,
    }
  } catch (error) {
    await stop()
    throw error
  }
}
