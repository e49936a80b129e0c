import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createRoot, NATIVE } from '@leastwise/bench/identity/fixture'

export interface PemIdentity {
  readonly cert: string
  readonly key: string
}

/** A server on loopback, in a process of its own. */
export interface ForkedServer {
  readonly child: ChildProcess
  readonly port: number
}

export async function createPemIdentity(): Promise<PemIdentity> {
  const { root, keys } = await createRoot(NATIVE)
  const key = Buffer.from(await NATIVE.subtle.exportKey('pkcs8', keys.privateKey)).toString('base64')
  return { cert: root.toString('pem'), key: `-----BEGIN PRIVATE KEY-----\n${key}\n-----END PRIVATE KEY-----\n` }
}

export async function forkServer(file: string, kind: 'http2' | 'tls', identity: PemIdentity): Promise<ForkedServer> {
  const env = { ...process.env, BENCH_TLS: JSON.stringify(identity) }
  const child = fork(join(import.meta.dirname, file), [kind], { env })
  const [port] = (await once(child, 'message')) as [number]
  return { child, port }
}
