import type { ClientHttp2Session } from 'node:http2'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSecureContext, type SecureContext } from 'node:tls'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey } from 'leastwise/identity/node'
import { call, dial, field, fieldsOf, numberIn } from './wire.ts'

/** What the bench asks of its nodes, in this order. */
export type Wish =
  | { readonly prepare: number }
  /** Addresses of managers with commas between them; the first one lets them join. */
  | { readonly join: string; readonly token: string }
  /** With `backsOff`, the pause between two attempts grows as on a real node. */
  | { readonly connect: true; readonly backsOff?: boolean }
  /** Each node gets a new certificate, and moves its session to it. */
  | { readonly renew: true }
  /** Tasks of the node that joined first, which are to be complete. */
  | { readonly end: readonly string[] }
  | { readonly state: true }

/** What the nodes answer. */
export interface NodesState {
  readonly joined: number
  /** Those with a session whose first heartbeat was answered. */
  readonly connected: number
  readonly assignments: Pushed
  readonly evictions: Pushed
}

/** What managers have sent of their own accord. */
export interface Pushed {
  readonly messages: number
  /** When the last one came, in milliseconds since the epoch. */
  readonly lastAt: number
}

interface Node {
  key: string
  csr: string
  context: SecureContext | null
  answerMs: number
  session: { readonly id: Buffer; readonly connection: ClientHttp2Session } | null
  /** The session that takes over after a renewal. */
  successor: Promise<void> | null
}

const CONCURRENCY = 16
/**
 * One key exchange for both managers. With a choice, a machine's OpenSSL configuration can make one of them ask for a
 * slower group, which doubles its handshake.
 */
const GROUPS = { ecdhCurve: 'X25519' }
const ANONYMOUS = createSecureContext(GROUPS)
/** A node that cannot get in waits for a part of this time that it draws. */
const LONGEST_PAUSE_MS = 2000
const LONGEST_BACKOFF_MS = 8000
/** As on a real node, the wait for a session doubles with each failed attempt. */
const FIRST_ANSWER_MS = 5000
const LONGEST_ANSWER_MS = 60_000
const ISSUED = 3
/** Our managers answer a request with its certificate. */
const CERTIFICATE_FIELD = 1000
const JOIN_TRIES = 5
/** The state 576 in the second field. */
const COMPLETE = Buffer.from([0x10, 0xc0, 0x04])

const prepared: Node[] = []
const nodes: Node[] = []
const pushed = { assignments: { messages: 0, lastAt: 0 }, evictions: { messages: 0, lastAt: 0 } }
const connected = new Set<Node>()
let addresses: readonly string[] = []

async function prepare(): Promise<Node> {
  const signer = createNodeKey()
  const der = Buffer.from(exportPrivateKey(signer)).toString('base64')
  const { pem } = await createCsr(signer)
  return {
    key: `-----BEGIN PRIVATE KEY-----\n${der}\n-----END PRIVATE KEY-----\n`,
    csr: pem,
    context: null,
    answerMs: FIRST_ANSWER_MS,
    session: null,
    successor: null,
  }
}

/** As a node of ours joins or renews: one connection until it has its certificate. */
async function join(node: Node, token: string): Promise<void> {
  const session = dial(addresses[0]!, node.context ?? ANONYMOUS)
  const ask = async (path: string, body: Uint8Array): Promise<Buffer> => {
    const { status, message, error } = await call(session, `docker.swarmkit.v1.${path}`, body)
    if (status === '0') return message
    session.destroy()
    throw new Error(`${path} ended with status ${status}`, { cause: error })
  }
  if (node.context === null) await ask('CA/GetRootCACertificate', Buffer.alloc(0))
  const asked = Buffer.concat([field(2, node.csr), field(3, token)])
  const issued = fieldsOf(await ask('NodeCA/IssueNodeCertificate', asked))
  let cert = issued.get(CERTIFICATE_FIELD)
  while (cert === undefined) {
    const answer = fieldsOf(await ask('NodeCA/NodeCertificateStatus', field(1, issued.get(1)!)))
    if (numberIn(fieldsOf(answer.get(1)!), 1) === ISSUED) cert = fieldsOf(answer.get(2)!).get(4)!
  }
  node.context = createSecureContext({ ...GROUPS, key: node.key, cert })
  session.close()
}

/** A node that lost its connection asks again, as one of ours does; a machine that is busy with others may have held up both ends for too long. */
async function inTries(obtain: () => Promise<void>): Promise<void> {
  for (let left = JOIN_TRIES - 1; ; left -= 1)
    try {
      await obtain()
      return
    } catch (error) {
      if (left === 0) throw error
      console.error('bench: a node asks again', error)
      await sleep(Math.random() * LONGEST_PAUSE_MS)
    }
}

/** A session as a node of ours has it, until it ends. */
async function live(node: Node, address: string, onBegun?: () => void): Promise<void> {
  const session = dial(address, node.context!)
  const late = setTimeout(() => {
    session.destroy()
  }, node.answerMs)
  node.answerMs = Math.min(2 * node.answerMs, LONGEST_ANSWER_MS)
  const open = async (path: string, body: Uint8Array, kind?: keyof typeof pushed): Promise<void> => {
    await call(session, path, body, () => {
      if (kind === undefined) return
      pushed[kind] = { messages: pushed[kind].messages + 1, lastAt: performance.timeOrigin + performance.now() }
    })
  }
  let id: Buffer | null = null
  const beat = async (): Promise<void> => {
    while (!session.destroyed) {
      const { status, message } = await call(session, 'docker.swarmkit.v1.Dispatcher/Heartbeat', field(1, id!))
      if (status !== '0') session.destroy()
      else {
        connected.add(node)
        node.answerMs = FIRST_ANSWER_MS
        clearTimeout(late)
        const period = fieldsOf(fieldsOf(message).get(1)!)
        await sleep(numberIn(period, 1) * 1000 + numberIn(period, 2) / 1e6)
      }
    }
  }
  await call(session, 'docker.swarmkit.v1.Dispatcher/Session', field(1, field(1, 'node')), (message) => {
    if (id !== null) return
    id = Buffer.from(fieldsOf(message).get(1)!)
    node.session = { id, connection: session }
    onBegun?.()
    void beat()
    void open('docker.swarmkit.v1.Dispatcher/Assignments', field(1, id), 'assignments')
    void open('docker.swarmkit.v1.LogBroker/ListenSubscriptions', Buffer.alloc(0))
    // Docker's manager does not know it and says so.
    void open('leastwise.v1.Evictions/Follow', Buffer.alloc(0), 'evictions')
  })
  clearTimeout(late)
  if (node.session?.connection === session) connected.delete(node)
  session.destroy()
}

async function stay(node: Node, backsOff: boolean): Promise<void> {
  await sleep(Math.random() * LONGEST_PAUSE_MS)
  // Whoever has lost a manager tries the next one.
  for (let at = nodes.indexOf(node), pauseMs = LONGEST_PAUSE_MS; ; at += 1) {
    const former = node.session
    await live(node, addresses[at % addresses.length]!)
    await node.successor
    node.successor = null
    pauseMs = backsOff && node.session === former ? Math.min(2 * pauseMs, LONGEST_BACKOFF_MS) : LONGEST_PAUSE_MS
    await sleep(Math.random() * pauseMs)
  }
}

/** The former session continues until the manager has begun the next one. */
async function renew(node: Node): Promise<void> {
  await inTries(async () => {
    const { key, csr } = await prepare()
    await join(Object.assign(node, { key, csr }), '')
  })
  await new Promise<void>((resolve) => {
    node.successor = live(node, addresses[0]!, resolve).then(resolve)
  })
}

async function forEach(some: readonly Node[], act: (node: Node) => Promise<void>): Promise<void> {
  const left = [...some]
  const work = async (): Promise<void> => {
    for (let node = left.pop(); node !== undefined; node = left.pop()) await act(node)
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, work))
}

/** Says of a task that it is complete. */
async function end({ session }: Node, taskId: string): Promise<void> {
  const update = Buffer.concat([field(1, taskId), field(2, COMPLETE)])
  const body = Buffer.concat([field(1, session!.id), field(3, update)])
  await call(session!.connection, 'docker.swarmkit.v1.Dispatcher/UpdateTaskStatus', body)
}

async function obey(wish: Wish): Promise<void> {
  if ('prepare' in wish) prepared.push(...(await Promise.all(Array.from({ length: wish.prepare }, prepare))))
  if ('join' in wish) {
    addresses = wish.join.split(',')
    const fresh = prepared.splice(0)
    await forEach(fresh, async (node) => await inTries(async () => await join(node, wish.token)))
    nodes.push(...fresh)
  }
  if ('end' in wish) for (const taskId of wish.end) await end(nodes[0]!, taskId)
  if ('connect' in wish) for (const node of nodes) void stay(node, wish.backsOff === true)
  if ('renew' in wish) await forEach(nodes, renew)
  process.send!({ joined: nodes.length, connected: connected.size, ...pushed } satisfies NodesState)
}

process.on('message', (wish: Wish) => {
  obey(wish).catch((error: unknown) => {
    console.error(error)
    process.exit(1)
  })
})
process.once('disconnect', () => process.exit(0))
