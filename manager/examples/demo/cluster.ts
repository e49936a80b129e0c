import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type EtcdMembers, startEtcd } from './etcd-members.ts'
import { operate, type Running, start } from './processes.ts'
import { PATIENCE_MS } from './wait-until.ts'

/** A worker of the demo. */
export interface DemoWorker {
  readonly data: string
  readonly process: Running
  readonly nodeId: string
}

/** A manager that joined the first one. */
export interface DemoManager {
  readonly data: string
  readonly process: Running
  readonly nodeId: string
}

/** Everything that the demo started and must end. */
export interface DemoCluster {
  readonly directory: string
  /** Where tasks leave their findings. */
  readonly reports: string
  readonly managerData: string
  /** Starts the first manager, or a copy of it in another directory; on etcd once {@link DemoCluster.useEtcd} was called. */
  readonly startManager: (listen: string, data?: string) => Running
  /** Starts one more manager, which joins, and waits until it is ready; gives its data directory. */
  readonly joinManager: (name: string, address: string, token: string) => Promise<DemoManager>
  /** Starts three members of etcd for the managers to come. */
  readonly useEtcd: () => Promise<EtcdMembers>
  /** Starts a worker and waits until it has a session. */
  readonly startWorker: (name: string, address: string, token: string, more?: readonly string[]) => Promise<DemoWorker>
  /** The same for the program `agent.ts`. */
  readonly startAgent: (name: string, address: string, token: string) => Promise<DemoWorker>
  readonly dataOf: (name: string) => string
  readonly tokenFile: (token: string) => string
  /** Commands of the operator go to the manager of this data directory from now on. */
  readonly speakTo: (data: string) => void
  /** Runs an operator's command against the manager; an answer with an error rejects. */
  readonly operator: <Answer>(args: readonly string[], input?: Uint8Array | string, data?: string) => Promise<Answer>
  /** The same, giving the code with which the manager refused, or null. */
  readonly refusal: (args: readonly string[], input?: Uint8Array | string) => Promise<string | null>
  readonly close: () => Promise<void>
}

export class OperatorRefused extends Error {
  override readonly name = 'OperatorRefused'
}

const errorOf = (answer: unknown): { readonly code: string; readonly message: string } | null =>
  typeof answer === 'object' && answer !== null && 'error' in answer
    ? (answer.error as { code: string; message: string })
    : null

async function waitForSession(data: string, worker: Running): Promise<DemoWorker> {
  const joined = await worker.wait('joined')
  await worker.wait('session')
  return { data, process: worker, nodeId: String(joined['nodeId']) }
}

export function openCluster(): DemoCluster {
  // The path of a socket has at most 103 bytes, and the temporary directory of macOS takes half of them.
  const parent = process.platform !== 'win32' && tmpdir().length > 40 ? '/tmp' : tmpdir()
  const directory = mkdtempSync(join(parent, 'leastwise-demo-'))
  // Tasks with users of their own leave their findings in here.
  chmodSync(directory, 0o711)
  const reports = join(directory, 'reports')
  mkdirSync(reports)
  chmodSync(reports, 0o1777)
  // Without root a task sees the system and what is shared with it; Node may lie in a user's home.
  const shares = ['--share', reports, '--share', dirname(process.execPath)]
  // Under root, a task has its own temporary directories, and would not find `reports` there.
  if (process.geteuid?.() === 0) shares.push('--share', '/tmp', '--share', '/var/tmp')
  const managerData = join(directory, 'manager')
  const processes: Running[] = []
  const run = (...given: Parameters<typeof start>): Running => {
    const process = start(...given)
    processes.push(process)
    return process
  }
  let etcd: EtcdMembers | null = null
  const manage = (data: string, listen: string, more: readonly string[] = []): Running =>
    run(['manager', '--data', data, '--listen', listen, ...(etcd?.managerArguments ?? []), ...more])
  let spokenTo = managerData
  const withData = (args: readonly string[], data = spokenTo): readonly string[] => {
    const at = args.indexOf('--')
    const own = ['--data', data]
    return at < 0 ? [...args, ...own] : [...args.slice(0, at), ...own, ...args.slice(at)]
  }
  let tokenFiles = 0
  // Each process gets a file of its own, because another one may still be reading its file.
  const tokenFile = (token: string): string => {
    tokenFiles += 1
    const path = join(directory, `join-token-${tokenFiles}`)
    writeFileSync(path, `${token}\n`, { mode: 0o600 })
    return path
  }
  const dataOf = (name: string): string => join(directory, name)
  return {
    directory,
    reports,
    managerData,
    dataOf,
    tokenFile,
    speakTo: (data) => {
      spokenTo = data
    },
    useEtcd: async () => {
      etcd = await startEtcd(directory)
      return etcd
    },
    startManager: (listen, data = managerData) => manage(data, listen),
    joinManager: async (name, address, token) => {
      const data = dataOf(name)
      const process = manage(data, '127.0.0.1:0', ['--join', address, '--token-file', tokenFile(token)])
      const ready = await process.wait('ready')
      return { data, process, nodeId: String(ready['nodeId']) }
    },
    startWorker: async (name, address, token, more = []) => {
      const data = dataOf(name)
      const worker = run([
        'worker',
        '--data',
        data,
        '--join',
        address,
        '--token-file',
        tokenFile(token),
        '--wait-for-manager',
        `${PATIENCE_MS / 1000}s`,
        // The demo shall also run on a machine that cannot isolate tasks. It then says so.
        '--allow-no-isolation',
        ...shares,
        ...more,
      ])
      return await waitForSession(data, worker)
    },
    startAgent: async (name, address, token) => {
      const data = dataOf(name)
      return await waitForSession(
        data,
        run([data, address], { JOIN_TOKEN: token }, join(import.meta.dirname, 'agent.js')),
      )
    },
    operator: async <Answer>(args: readonly string[], input?: Uint8Array | string, data?: string) => {
      const { answer } = await operate(withData(args, data), input)
      const error = errorOf(answer)
      if (error !== null || answer === null)
        throw new OperatorRefused(
          `${args.slice(0, 2).join(' ')}: ${error?.code ?? 'no answer'}: ${error?.message ?? ''}`,
        )
      return answer as Answer
    },
    refusal: async (args, input) => errorOf((await operate(withData(args), input)).answer)?.code ?? null,
    close: async () => {
      // First politely: a worker takes its files off tmpfs before it goes.
      await Promise.all(processes.map(async (process) => await process.end()))
      await etcd?.close()
      rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
    },
  }
}
