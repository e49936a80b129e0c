// Many agents of the fleet example in one process. Each has the example's own identity, WebSockets and heartbeats, and
// a task with the secret's file. It is light because that task starts no program.
//
// The parent sends a `Plan`, and gets a message when all agents have joined. Each further message asks for `Traffic`.

import { subscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { OpenIdentity } from 'leastwise/identity/node'
import type * as Secrets from 'leastwise/secrets/node'
import { callEach } from '../blocks/compare.ts'

export interface Plan {
  /** The folder of the installed example. */
  readonly folder: string
  readonly origin: string
  readonly tokens: readonly string[]
}

/** The totals of all agents since their start. The bytes are those of both directions, without the headers of TCP. */
export interface Traffic {
  readonly connections: number
  readonly bytes: number
  /** Requests that have failed. Each costs a new connection, and shows that this machine is too busy to measure. */
  readonly failures: number
}

interface Settings {
  readonly serverUrl: string
}

interface AgentModules {
  readonly readSettings: (env: NodeJS.ProcessEnv, service: readonly string[]) => Settings
  readonly openMachineIdentity: (settings: Settings, signal: AbortSignal) => Promise<OpenIdentity>
  readonly sendHeartbeats: (identity: OpenIdentity, serverUrl: string, hasTask: () => boolean) => Disposable
  readonly receiveSecrets: typeof Secrets.receiveSecrets
}

const JOINS_AT_ONCE = 8

/** The SDK must be the example's own copy, because another copy does not know its identities. */
async function loadAgentModules(folder: string): Promise<AgentModules> {
  const sdk = createRequire(join(folder, 'package.json')).resolve('leastwise/secrets/node')
  const parts = ['heartbeats', 'identity', 'settings'].map((name) => join(folder, 'modules', `${name}.js`))
  const modules = {}
  for (const file of [sdk, ...parts]) Object.assign(modules, await import(pathToFileURL(file).href))
  return modules as AgentModules
}

const sockets: Socket[] = []
subscribe('net.client.socket', (message) => sockets.push((message as { readonly socket: Socket }).socket))
let failures = 0
subscribe('http.client.request.error', () => (failures += 1))

// oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- Node's types hide that it is an emitter
const [{ folder, origin, tokens }] = (await once(process, 'message')) as [Plan]
const { readSettings, openMachineIdentity, sendHeartbeats, receiveSecrets } = await loadAgentModules(folder)

async function startAgent(number: number): Promise<void> {
  const directory = join(folder, 'agents', String(number))
  const settings = readSettings({ FLEET_URL: origin, FLEET_TOKEN: tokens[number], FLEET_DIRECTORY: directory }, [])
  const identity = await openMachineIdentity(settings, new AbortController().signal)
  let hasTask = false
  sendHeartbeats(identity, settings.serverUrl, () => hasTask)
  const run = async ({ signal }: { readonly signal: AbortSignal }): Promise<void> => {
    hasTask = true
    await once(signal, 'abort')
    hasTask = false
  }
  void receiveSecrets({ identity, run })
}

process.on('disconnect', () => process.exit())
await callEach(0, tokens.length, JOINS_AT_ONCE, startAgent)
process.on('message', () => {
  const bytes = sockets.reduce((sum, socket) => sum + socket.bytesRead + socket.bytesWritten, 0)
  process.send!({ connections: sockets.length, bytes, failures } satisfies Traffic)
})
process.send!('joined')
