// Starts three members of `examples/raft`, or of etcd, on this machine.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { Agent, type RequestOptions, request } from 'node:http'
import { join, relative } from 'node:path'
import { text } from 'node:stream/consumers'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { freePort } from '../free-port.ts'
import { kill, VALUE, whenReady } from '../mtls/side.ts'

export const MEMBERS = [0, 1, 2] as const

/** Each member is named by its position. Disposing the side kills its members. */
export interface RaftSide extends AsyncDisposable {
  readonly name: string
  readonly processes: readonly ChildProcess[]
  /** Resolves when the member can write. */
  readonly start: (member: number) => Promise<void>
  readonly put: (member: number, name: string, signal?: AbortSignal) => Promise<unknown>
  readonly isLeader: (member: number) => Promise<boolean>
}

interface EtcdStatus {
  readonly leader?: string
  readonly header: { readonly member_id: string }
}

const agent = new Agent({ keepAlive: true })

async function post<Answer>(options: RequestOptions, body: unknown): Promise<Answer> {
  return await new Promise((resolve, reject) => {
    const outgoing = request({ ...options, agent, method: 'POST' }, (response) => {
      const parse = (answer: string): Answer => {
        if (response.statusCode !== 200) throw new Error(answer)
        return JSON.parse(answer) as Answer
      }
      text(response).then(parse).then(resolve, reject)
    })
    outgoing.on('error', reject).end(JSON.stringify(body))
  })
}

async function killAll(processes: readonly ChildProcess[]): Promise<void> {
  await Promise.all(processes.map(kill))
}

async function freePorts(): Promise<readonly number[]> {
  return [await freePort(), await freePort(), await freePort()]
}

/** `example` is the folder of the built example. */
export async function startExample(example: string, cwd: string): Promise<RaftSide> {
  const urls = (await freePorts()).map((port) => `https://127.0.0.1:${port}`)
  const workerPorts = await freePorts()
  const processes: ChildProcess[] = []
  const settingsOf = (member: number) => ({ NODE_NAME: `${member}`, WORKER_PORT: `${workerPorts[member]}` })
  // The path of a socket is short.
  const socketOf = (member: number): string => relative('.', join(cwd, `data/${member}/admin.sock`))
  const ask = async (member: number, args: readonly string[], signal?: AbortSignal): Promise<string[]> =>
    await post({ socketPath: socketOf(member), signal }, args)

  const side: RaftSide = {
    name: 'examples/raft',
    processes,
    start: async (member) => {
      const env = settingsOf(member)
      processes[member] = spawn(process.execPath, [join(example, 'member.js')], { cwd, env, stdio: 'ignore' })
      await whenReady(async () => await side.put(member, 'ready'))
      await whenReady(async () => {
        if ((await ask(member, ['members'])).join().includes('learner')) throw new Error('a member has no vote yet')
      })
    },
    put: async (member, name, signal) => await ask(member, ['put', name, 'pay', btoa(VALUE)], signal),
    isLeader: async (member) => (await ask(member, ['members'])).join().includes(`${urls[member]} leader`),
    [Symbol.asyncDispose]: async () => await killAll(processes),
  }

  try {
    for (const member of MEMBERS) {
      writeFileSync(join(cwd, `${member}.key`), generateUnlockKey(), { mode: 0o600 })
      const [token] = member === 0 ? [] : await ask(0, ['member-token'])
      const setup = member === 0 ? ['found', urls[0]!] : ['join', urls[member]!, urls[0]!]
      const env = { ...settingsOf(member), JOIN_TOKEN: token }
      execFileSync(process.execPath, [join(example, 'setup.js'), ...setup], { cwd, env })
      await side.start(member)
    }
  } catch (error) {
    await killAll(processes)
    throw error
  }
  return side
}

/** etcd has its defaults, and no TLS. The client uses its JSON gateway. */
export async function startEtcd(cwd: string): Promise<RaftSide> {
  const peerUrls = (await freePorts()).map((port) => `http://127.0.0.1:${port}`)
  const clientPorts = await freePorts()
  const cluster = peerUrls.map((url, member) => `m${member}=${url}`).join()
  const processes: ChildProcess[] = []
  const call = async <Answer>(member: number, path: string, body: object, signal?: AbortSignal): Promise<Answer> =>
    await post({ host: '127.0.0.1', port: clientPorts[member], path, signal }, body)

  const side: RaftSide = {
    name: 'etcd',
    processes,
    start: async (member) => {
      const clientUrl = `http://127.0.0.1:${clientPorts[member]}`
      const flags = [
        ...[`--name=m${member}`, `--data-dir=etcd-${member}`, `--initial-cluster=${cluster}`],
        ...[`--listen-peer-urls=${peerUrls[member]}`, `--initial-advertise-peer-urls=${peerUrls[member]}`],
        ...[`--listen-client-urls=${clientUrl}`, `--advertise-client-urls=${clientUrl}`],
      ]
      processes[member] = spawn('etcd', flags, { cwd, stdio: 'ignore' })
      await whenReady(async () => await side.put(member, 'ready'))
    },
    put: async (member, name, signal) =>
      await call(member, '/v3/kv/put', { key: btoa(name), value: btoa(VALUE) }, signal),
    isLeader: async (member) => {
      const { leader, header } = await call<EtcdStatus>(member, '/v3/maintenance/status', {})
      return leader === header.member_id
    },
    [Symbol.asyncDispose]: async () => await killAll(processes),
  }

  try {
    await Promise.all(MEMBERS.map(side.start))
  } catch (error) {
    await killAll(processes)
    throw error
  }
  return side
}
