// Runs `examples/own-transport` as processes, with gRPC and PostgreSQL. Tests kill them, so they handle no signal.
//
//   DATABASE_URL=… UNLOCK_KEYS=NEXT[,FORMER] node main.mjs manager DIRECTORY HOST PORT
//   INVITATION=… node main.mjs worker DIRECTORY HOST:PORT…
//
// Both kinds read the commands of an operator from their input, and answer each with a line of JSON.
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import * as grpc from '@grpc/grpc-js'
import { postgresStore } from 'leastwise/identity/node'
import pg from 'pg'
import { openServer, openWorker } from './own-transport.js'

const METHOD = '/Orchestrator/Post'
const encode = (value) => Buffer.from(JSON.stringify(value))
const decode = (bytes) => JSON.parse(bytes.toString())
const codeOf = (error) => error.code ?? 'BAD_REQUEST'

/** A short name for the first root of a trust bundle. */
const rootName = (pem) => new X509Certificate(pem).fingerprint256.replaceAll(':', '').slice(0, 8)

async function readCommands(operate) {
  for await (const line of createInterface(process.stdin))
    console.log(await operate(line).catch((error) => JSON.stringify({ error: codeOf(error) })))
}

/** The answer to a command means that its change is stored. */
async function operate({ ca, secrets, invite }, command) {
  const [verb, id, ...words] = command.split(' ')
  if (verb === 'secret') await secrets.put(id, words.join(' '))
  if (verb === 'run') await secrets.grant({ taskId: id, nodeId: words[0], files: { [words[1]]: words[1] } })
  if (verb === 'promote') await ca.setRole(id, 'manager')
  if (verb === 'demote') await ca.setRole(id, 'worker')
  if (verb === 'evict') await ca.evict(id)
  if (verb === 'rotate') await ca.rotateRoot()
  // `nodes` reads the store to its end, so the roots below are current too.
  const nodes = await ca.nodes()
  if (verb === 'invite') return JSON.stringify(await invite('pay'))
  return JSON.stringify({ root: rootName(ca.trustBundle), nextRoot: ca.nextRoot && rootName(ca.nextRoot), nodes })
}

async function runManager(directory, host, port) {
  const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
  pool.on('error', (error) => console.error(error.message))
  const shared = { store: postgresStore(pool), unlockKey: process.env.UNLOCK_KEYS.split(',') }
  const server = await openServer({ directory }, shared)

  async function answer(call) {
    const { path, body } = call.request
    if (path !== '/operate') return await server.answer(path, body, () => server.me.peerOf(call))
    server.me.peerOf(call, 'manager')
    return await operate(server, body.command)
  }
  const handle = (call, done) =>
    answer(call).then(
      (text) => done(null, text),
      (error) => done({ code: grpc.status.FAILED_PRECONDITION, details: codeOf(error) }),
    )
  const service = new grpc.Server({ 'grpc.max_receive_message_length': 16_384 })
  service.register(METHOD, handle, encode, decode, 'unary')
  server.me
    .serveGrpc(grpc, service)
    .listen(Number(port), host, () => console.log(`manager ${server.me.nodeId} listens`))
  await readCommands((command) => operate(server, command))
}

async function callOne(target, channels, request) {
  // gRPC ignores the "insecure" credentials, because the channel brings its own TLS.
  const channelOverride = channels.grpcChannel(grpc, { target })
  const client = new grpc.Client(target, grpc.credentials.createInsecure(), { channelOverride })
  // A request for work waits for a change.
  const deadline = Date.now() + (request.path === '/work' ? 60_000 : 10_000)
  return await new Promise((resolve, reject) => {
    client.makeUnaryRequest(METHOD, encode, decode, request, { deadline }, (error, answer) => {
      if (error === null) return resolve(answer)
      const code = error.code === grpc.status.FAILED_PRECONDITION ? error.details : 'UNAVAILABLE'
      reject(Object.assign(new Error(`${target}: ${error.details}`), { code }))
    })
  }).finally(() => client.close())
}

/** Tries each manager, also after a refusal: a manager may have lost its database, or lack the new unlock key. */
function callAny(targets) {
  let order = targets
  return async (channels, request) => {
    const errors = []
    for (const target of order) {
      try {
        const answer = await callOne(target, channels, request)
        order = [target, ...targets.filter((other) => other !== target)]
        return answer
      } catch (error) {
        errors.push(error)
      }
    }
    throw errors.find((error) => codeOf(error) !== 'UNAVAILABLE') ?? errors[0]
  }
}

async function runWorker(directory, ...targets) {
  const call = callAny(targets)
  const showFailure = (error) => console.log(`will try again: ${codeOf(error)}`)
  async function post(path, body, via) {
    if (path !== '/work') {
      console.log('requesting a certificate')
      return await call(via, { path, body })
    }
    return await call(me, { path, body }).catch((error) => {
      showFailure(error)
      throw error
    })
  }
  const invitation = JSON.parse(process.env.INVITATION)
  const { me, work } = await openWorker({ directory, ...invitation, onRenewalFailed: showFailure }, post)

  let shown = ''
  setInterval(() => {
    const report = `${me.role} ${me.nodeId} trusts ${rootName(me.trustBundle)}`
    if (report !== shown) console.log(report)
    shown = report
  }, 100)
  void readCommands((command) => call(me, { path: '/operate', body: { command } }))

  const end = await work(async ({ taskId, directory: files, signal }) => {
    const paths = readdirSync(files).flatMap((name) => (name.startsWith('.') ? [] : join(files, name)))
    console.log(`task ${taskId} has ${paths.join(' ')}`)
    await once(signal, 'abort')
  })
  console.log(end)
  process.exit(0)
}

const [kind, ...words] = process.argv.slice(2)
await (kind === 'manager' ? runManager : runWorker)(...words)
