import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { walkLiveDirectory } from '../../../../examples/sdk-demo/live-directory.ts'
import { isRoot } from '../../../../test/packages/secrets/node/tmpfs-root.ts'
import { callManager, type OperatorCall } from '../../../packages/cluster/src/operator/index.ts'
import { type Outcome, operate, withOptions } from './operator-command.ts'

/** The real command, in processes of its own: what these tests look at is what an operator would see. */

const COMMAND = resolve(import.meta.dirname, '../../../packages/cluster/src/leastwise.js')
export const NOBODY = 65_534
const AS_NOBODY = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups']
/** Long for a busy machine; every wait ends as soon as what it waits for is there. */
const PATIENCE_MS = 60_000
/** What a process may take to end once it was told to. */
const END_MS = 30_000
const NODE_ID_CHARS = 25

export interface Announced {
  readonly event: string
  readonly [fact: string]: unknown
}

export interface Running {
  readonly pid: number
  readonly events: readonly Announced[]
  readonly stdout: () => string
  readonly stderr: () => string
  /** The first announcement of `event` that matches; rejects when the process ends before. */
  readonly wait: (event: string, matches?: (line: Announced) => boolean) => Promise<Announced>
  readonly ended: Promise<Outcome>
  readonly kill: (signal: NodeJS.Signals) => Promise<Outcome>
}

interface StartOptions {
  /** Start the process without `--json`, so that it prints for people. */
  readonly inWords?: boolean
  /** Run it as an ordinary user; needs root. */
  readonly asNobody?: boolean
  /** A program with its arguments that executes the command. */
  readonly through?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  readonly cwd?: string
}

function spawnCommand(
  args: readonly string[],
  { asNobody = false, through = [], env = {}, cwd }: StartOptions,
): ChildProcess {
  const words = [...through, process.execPath, COMMAND, ...args]
  const [program = '', ...rest] = asNobody ? ['setpriv', ...AS_NOBODY, ...words] : words
  return spawn(program, rest, {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: { ...process.env, ...env },
    ...(cwd === undefined ? {} : { cwd }),
  })
}

function outcomeOf(child: ChildProcess): {
  readonly ended: Promise<Outcome>
  readonly seen: { stdout: string; stderr: string }
} {
  const seen = { stdout: '', stderr: '' }
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    seen.stdout += text
  })
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    seen.stderr += text
  })
  child.stdin?.on('error', () => undefined)
  const ended = new Promise<Outcome>((done) => {
    child.on('close', (code, signal) => {
      done({ code, signal, ...seen })
    })
  })
  return { ended, seen }
}

/** Runs a command to its end. */
export async function run(
  args: readonly string[],
  options: StartOptions & { readonly input?: Uint8Array | string } = {},
): Promise<Outcome> {
  const child = spawnCommand(args, options)
  const { ended } = outcomeOf(child)
  child.stdin?.end(options.input ?? '')
  return await ended
}

/** Why a child cannot run as an ordinary user here, or null. */
export const noOrdinaryUser = (): string | null => {
  if (!isRoot) return 'only root can start a process as another user'
  const tried = spawnSync('setpriv', [...AS_NOBODY, process.execPath, COMMAND, 'help'], { cwd: '/' })
  return tried.status === 0 ? null : 'an ordinary user cannot read this clone, or setpriv is missing'
}

function startRunning(args: readonly string[], options: StartOptions): Running & { readonly child: ChildProcess } {
  const child = spawnCommand(options.inWords === true ? args : [...args, '--json'], options)
  child.stdin?.end()
  const { ended, seen } = outcomeOf(child)
  let finished = false
  void ended.then(() => {
    finished = true
  })
  const events = (): readonly Announced[] =>
    seen.stdout
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Announced)
  return {
    child,
    pid: child.pid ?? 0,
    get events() {
      return events()
    },
    stdout: () => seen.stdout,
    stderr: () => seen.stderr,
    ended,
    kill: async (signal) => {
      if (!finished) child.kill(signal)
      return await ended
    },
    wait: async (event, matches = () => true) => {
      const until = Date.now() + PATIENCE_MS
      for (;;) {
        const last = finished
        const found = events().find((line) => line.event === event && matches(line))
        if (found !== undefined) return found
        if (last) throw new Error(`${args[0] ?? ''} ended before it said ${event}: ${seen.stderr}${seen.stdout}`)
        if (Date.now() > until) throw new Error(`${args[0] ?? ''} never said ${event}: ${seen.stderr}${seen.stdout}`)
        await pause(10)
      }
    },
  }
}

export interface Manager {
  readonly data: string
  readonly process: Running
  readonly address: string
  readonly nodeId: string
  readonly workerToken: string
  readonly managerToken: string
  /** Asks the manager over its socket, without a process in between. */
  readonly call: <Answer>(path: string, body?: OperatorCall['body'], query?: OperatorCall['query']) => Promise<Answer>
  /** Runs an operator's command against it, with `--json`. */
  readonly operate: (args: readonly string[], input?: Uint8Array | string) => Promise<Outcome>
}

export interface WorkerProcess {
  readonly data: string
  readonly process: Running
  readonly nodeId: string
}

/** A directory with processes in it, all of which go when it is closed. */
export class Sandbox implements AsyncDisposable {
  readonly directory: string
  readonly #started: Running[] = []
  readonly #atEnd: (() => void)[] = []
  readonly #nodeIds = new Set<string>()

  constructor() {
    this.directory = mkdtempSync(join(tmpdir(), 'leastwise-sandbox-'))
    chmodSync(this.directory, 0o711)
  }

  path(name: string): string {
    return join(this.directory, name)
  }

  /** Something that must happen after the processes are gone, for instance an unmount. */
  atEnd(act: () => void): void {
    this.#atEnd.unshift(act)
  }

  start(args: readonly string[], options: StartOptions = {}): Running {
    const running = startRunning(args, options)
    this.#started.push(running)
    return running
  }

  /** Starts a manager and waits until it is ready. A manager that founds a cluster gets two unlimited join tokens. */
  async manager(
    name = 'manager',
    listen = '127.0.0.1:0',
    { more = [], ...options }: StartOptions & { readonly more?: readonly string[] } = {},
  ): Promise<Manager> {
    const data = this.path(name)
    const isFounding = !existsSync(join(data, 'state', 'node.key')) && !more.includes('--join')
    const process = this.start(['manager', '--data', data, '--listen', listen, ...more], options)
    const ready = await process.wait('ready')
    const token = async (role: string): Promise<string> => {
      if (!isFounding) return ''
      return (await callManager<{ readonly token: string }>(data, { path: 'token/create', body: { role } })).token
    }
    return {
      data,
      process,
      address: String(ready['address']),
      nodeId: String(ready['nodeId']),
      workerToken: await token('worker'),
      managerToken: await token('manager'),
      call: async (path, body, query) =>
        await callManager(data, {
          path,
          ...(body === undefined ? {} : { body }),
          ...(query === undefined ? {} : { query }),
        }),
      operate: async (args, input) => await operate(withOptions(args, '--data', data, '--json'), input),
    }
  }

  /** Starts a worker and waits until it has a session. */
  async worker(
    manager: Manager,
    name: string,
    {
      token = manager.workerToken,
      more = [],
      ...options
    }: StartOptions & { readonly token?: string | null; readonly more?: readonly string[] } = {},
  ): Promise<WorkerProcess> {
    const data = this.path(name)
    const words = token === null ? [] : ['--token-file', this.tokenFile(token)]
    // The tests also run on machines that cannot isolate programs.
    const joining = ['--data', data, '--join', manager.address, ...words, '--allow-no-isolation']
    const process = this.start(['worker', ...joining, ...more], options)
    // A directory of the worker's own on tmpfs ends with the id of its node.
    const { root, kind } = await process.wait('delivery')
    const nodeId =
      kind === 'none' ? String((await process.wait('joined'))['nodeId']) : String(root).slice(-NODE_ID_CHARS)
    this.#nodeIds.add(nodeId)
    await process.wait('session')
    return { data, process, nodeId }
  }

  tokenFile(token: string): string {
    const path = this.path(`token-${this.#started.length}`)
    writeFileSync(path, `${token}\n`, { mode: 0o600 })
    return path
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const hanging: Running[] = []
    await Promise.all(
      this.#started.map(async (process) => {
        const insist = setTimeout(() => {
          hanging.push(process)
          void process.kill('SIGKILL')
        }, END_MS)
        await process.kill('SIGTERM')
        clearTimeout(insist)
      }),
    )
    for (const act of this.#atEnd) act()
    rmSync(this.directory, { recursive: true, force: true })
    const left = [...this.#nodeIds].flatMap(deliveryRoots)
    for (const path of left) rmSync(path, { recursive: true, force: true })
    for (const { stdout, stderr } of hanging)
      throw new Error(`a process did not end when told to: ${stderr()}${stdout()}`)
    if (left.length > 0) throw new Error(`workers left ${left.length} delivery roots on tmpfs`)
  }
}

/** Where a worker's files lie on tmpfs, if they do. */
export const deliveryRoots = (nodeId: string): readonly string[] =>
  (existsSync('/dev/shm') ? readdirSync('/dev/shm') : [])
    .filter((name) => name.startsWith('leastwise-') && name.endsWith(nodeId))
    .map((name) => join('/dev/shm', name))

/** Every file below a directory with its bytes, to see that nothing changed. */
export function contentOf(directory: string): ReadonlyMap<string, string> {
  if (!existsSync(directory)) return new Map()
  const entries = walkLiveDirectory(() =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .sort()
      .map((name): [string, string] => {
        const path = join(directory, name)
        return [name, lstatSync(path).isFile() ? readFileSync(path, 'base64') : 'no file']
      }),
  )
  return new Map(entries)
}
