// The table of costs in the README of `examples/pure-cluster`: the CPU time of one server on PostgreSQL.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { clusterRegistry, createCsr, issueNodeCertificate } from 'leastwise/identity'
import {
  anonymousContextOptions,
  clientContextOptions,
  createNodeKey,
  exportPrivateKey,
  openSigner,
  systemPorts,
} from 'leastwise/identity/node'
import { type SecretCatalogueInput, secretCatalogue } from 'leastwise/secrets'
import { mintJoinToken, redeemJoinToken, tokenRegistry } from 'leastwise/tokens'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { buildExample } from '../build-example.ts'
import { QUICK } from '../harness.ts'
import { kill, runDirectory, whenReady } from '../mtls/side.ts'
import { startPostgres } from '../postgres/servers.ts'
import { cpuMs } from '../process-use.ts'
import { type Area, type Row, valueRow } from '../row.ts'
import { type Example, loadExample, type State } from './cluster-example.ts'

const GOALS = { nodes: 1000, joinMs: 50, pollMs: 5 }
const UNLOCK_KEY = generateUnlockKey()

interface Setup {
  readonly example: Example
  readonly folder: string
  readonly connectionString: string
}

function runOnSecrets(state: State, command: SecretCatalogueInput): void {
  state.catalogue = secretCatalogue.decide(state.catalogue, command).reduce(secretCatalogue.evolve, state.catalogue)
}

function mint(state: State, uses: number): string {
  const ports = { ...systemPorts, trustBundle: state.cluster.trustBundle }
  const { token, events } = mintJoinToken(state.registry, { role: 'worker', uses }, ports)
  state.registry = events.reduce(tokenRegistry.evolve, state.registry)
  return token
}

function grantTask(state: State, nodeId: string): void {
  runOnSecrets(state, { type: 'grant', taskId: nodeId, nodeId, references: [{ secretId: 'db', target: 'password' }] })
}

/** Gives each node its own token and one task. Returns a token for the joins that are measured. */
async function fill(state: State, nodes: number): Promise<string> {
  const rootKey = openSigner(state.rootKey)
  runOnSecrets(state, { type: 'create', id: 'db', name: 'db', value: 'correct horse', now: Date.now() })
  for (let count = 0; count < nodes; count++) {
    const csr = await createCsr(createNodeKey())
    const token = mint(state, 1)
    const ports = { ...systemPorts, trustBundle: state.cluster.trustBundle, csr }
    const { nodeId, role, events } = redeemJoinToken(state.registry, token, ports)
    state.registry = events.reduce(tokenRegistry.evolve, state.registry)
    const command = await issueNodeCertificate(state.cluster, rootKey, csr, { nodeId, role }, systemPorts)
    state.cluster = clusterRegistry.decide(state.cluster, command).reduce(clusterRegistry.evolve, state.cluster)
    grantTask(state, nodeId)
  }
  return mint(state, Infinity)
}

/** Returns when the server has loaded its modules. `usedMs` counts from there. */
async function forkServer({ folder, connectionString }: Setup) {
  const child = fork(join(import.meta.dirname, 'cluster-server.js'), [folder, connectionString, UNLOCK_KEY])
  const exited = once(child, 'exit')
  async function nextMessage(): Promise<unknown> {
    const [message] = (await Promise.race([once(child, 'message'), exited])) as [unknown]
    if (child.exitCode !== null) throw new Error('the server has ended')
    return message
  }
  await nextMessage()
  const loadedMs = cpuMs(child.pid!)!
  child.send('start')
  const url = `https://127.0.0.1:${Number(await nextMessage())}`
  const usedMs = (): number => cpuMs(child.pid!)! - loadedMs

  /** The server's mean CPU time for one call of `work`. */
  async function meanMs(times: number, work: () => Promise<unknown>): Promise<number> {
    const before = usedMs()
    for (let count = 0; count < times; count++) await work()
    return (usedMs() - before) / times
  }
  return { url, usedMs, meanMs, [Symbol.asyncDispose]: async () => await kill(child) }
}

async function joinAt({ post }: Example, url: string, token: string, trustBundle: string) {
  const key = createNodeKey()
  const body = { token, csr: (await createCsr(key)).pem }
  const answer = await post(`${url}/join`, anonymousContextOptions(trustBundle), body)
  const { nodeId, certificateChain } = JSON.parse(answer) as { nodeId: string; certificateChain: string }
  const tls = clientContextOptions({ privateKey: exportPrivateKey(key), certificateChain, trustBundle })
  return {
    nodeId,
    poll: async (at: string) => await post(`${at}/secrets`, tls),
    pollEvictions: async () => await post(`${url}/poll`, tls),
  }
}

async function* measure(setup: Setup, nodes: number, rounds: number): AsyncGenerator<Row, void, void> {
  const { example } = setup
  const pool = example.connect(setup.connectionString)
  await using _closing = { [Symbol.asyncDispose]: async () => await pool.end() }
  await whenReady(async () => await pool.query(`DROP TABLE IF EXISTS cluster_state; ${example.schema}`))
  const store = example.postgresStore(pool)
  const operator = await example.openState(store, UNLOCK_KEY, example.createCluster)
  const filled = { ...(await operator.read()) }
  const token = await fill(filled, nodes)
  await operator.commit((state) => Object.assign(state, filled))
  const root = filled.cluster.trustBundle

  const versus = `${nodes} nodes`
  const goals = nodes === GOALS.nodes ? GOALS : undefined
  yield valueRow('row', versus, (await store.load()).record.length / 1e6, 'MB')

  await using server = await forkServer(setup)
  const joinOnce = async () => await joinAt(example, server.url, token, root)
  const node = await joinOnce()
  yield valueRow('start and join', versus, server.usedMs(), 'CPU ms')
  await operator.commit((state) => grantTask(state, node.nodeId))
  const pollOnce = async () => await node.poll(server.url)

  // The first calls of each kind let V8 compile the code.
  await server.meanMs(rounds / 2, joinOnce)
  yield valueRow('join', versus, await server.meanMs(rounds, joinOnce), 'CPU ms', goals?.joinMs)
  await server.meanMs(5 * rounds, pollOnce)
  yield valueRow('poll', versus, await server.meanMs(10 * rounds, pollOnce), 'CPU ms', goals?.pollMs)
  await server.meanMs(5 * rounds, node.pollEvictions)
  yield valueRow('poll of the evictions', versus, await server.meanMs(10 * rounds, node.pollEvictions), 'CPU ms')
  const afterChangeMs = await server.meanMs(rounds / 2, async () => {
    await operator.relock()
    await pollOnce()
  })
  yield valueRow('first poll after a change', versus, afterChangeMs, 'CPU ms')

  await using fresh = await forkServer(setup)
  await node.poll(fresh.url)
  yield valueRow('start and poll', versus, fresh.usedMs(), 'CPU ms')
}

export const cluster: Area = async function* (effort) {
  using run = runDirectory()
  await using postgres = await startPostgres(run.path)
  if (postgres === null) {
    yield { job: 'join', versus: `${GOALS.nodes} nodes`, absent: "this needs Debian's postgresql" }
    return
  }
  const folder = buildExample('pure-cluster')
  const setup = { example: await loadExample(folder), folder, connectionString: postgres.connectionString }
  for (const nodes of [100, 1000, 10_000]) yield* measure(setup, nodes, effort === QUICK ? 4 : 20)
}
