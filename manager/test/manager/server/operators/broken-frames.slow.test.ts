import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { connect as connectTo, type Socket } from 'node:net'
import { join } from 'node:path'
import { type ConnectionOptions, connect, TLSSocket } from 'node:tls'
import { clientContextOptions } from 'leastwise/identity/node/parts'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { brokenConversation, brokenRequests } from '../../../../../test/support/broken-frames.ts'
import { type SeededRandom, seededRandom } from '../../../../../test/support/seeded-random.ts'
import type { OperatorIdentityAnswer } from '../../../../packages/contract/src/answers/operators.ts'
import { operatorSocketPath } from '../../../../packages/contract/src/system/socket-paths.ts'
import { createIdentityFile, readIdentityFile } from '../../../../packages/operator/src/identity-file.ts'
import { type Manager, Sandbox, type WorkerProcess } from '../../../cluster/support/cluster-processes.ts'
import { contentOfKeyFile } from '../../../cluster/support/key-file-of-a-process.ts'

const CONVERSATIONS = 100
/** What a server has not ended by then is ended from here. */
const PATIENCE_MS = 20

let sandbox: Sandbox
let manager: Manager
let worker: WorkerProcess

beforeAll(async () => {
  sandbox = new Sandbox()
  manager = await sandbox.manager('manager', '127.0.0.1:0', { more: ['--operator-listen', '127.0.0.1:0'] })
  worker = await sandbox.worker(manager, 'worker', { more: ['--serve', '127.0.0.1:0'] })
})
afterAll(async () => {
  await sandbox[Symbol.asyncDispose]()
})

type Speech = (random: SeededRandom) => Uint8Array

const overTls = (address: string, options: ConnectionOptions) => (): Socket =>
  connect({ host: '127.0.0.1', port: Number(address.split(':')[1]), ...options, rejectUnauthorized: false })

/** Says all of it on a connection of its own, whatever the answer. */
async function converse(open: () => Socket, speech: Speech, seed: number): Promise<void> {
  const socket = open()
  socket.on('error', () => undefined)
  const closed = once(socket, 'close').catch(() => undefined)
  socket.resume().write(speech(seededRandom(seed)))
  await Promise.race([once(socket, socket instanceof TLSSocket ? 'secureConnect' : 'connect'), closed]).catch(
    () => undefined,
  )
  const late = setTimeout(() => socket.destroy(), PATIENCE_MS + (seed % 5) * PATIENCE_MS)
  await closed
  clearTimeout(late)
}

it('no server crashes or stops answering, whatever frames an anonymous caller, a node or an operator sends', async () => {
  const { privateKey, certificateChain, trustBundle } = await contentOfKeyFile(join(worker.data, 'node.key'))
  const node = clientContextOptions({ privateKey, certificateChain: certificateChain ?? '', trustBundle })
  const stranger = { ALPNProtocols: ['h2'] }
  const operator = sandbox.path('operator.pem')
  const csr = await createIdentityFile(operator)
  const issued = await manager.call<OperatorIdentityAnswer>('operator/issue', { name: 'alice', csr })
  appendFileSync(operator, issued.certificate + issued.trustBundle)
  const operators = String((await manager.process.wait('ready'))['operatorAddress'])
  const service = String((await worker.process.wait('serving'))['address'])
  const asOperator = clientContextOptions(readIdentityFile(operator, Date.now()))
  const doors: readonly (readonly [() => Socket, Speech])[] = [
    [overTls(manager.address, stranger), brokenConversation],
    [overTls(manager.address, node), brokenConversation],
    [overTls(operators, {}), brokenConversation],
    [overTls(operators, { ...asOperator, ALPNProtocols: ['http/1.1'] }), brokenRequests],
    [overTls(service, { ...node, ALPNProtocols: ['http/1.1'] }), brokenRequests],
    [() => connectTo(operatorSocketPath(manager.data)), brokenRequests],
  ]
  for (let seed = 0; seed < CONVERSATIONS; seed += 10)
    await Promise.all(
      doors.flatMap(([open, speech]) =>
        Array.from({ length: 10 }, async (_, at) => {
          await converse(open, speech, seed + at)
        }),
      ),
    )
  const other = await sandbox.worker(manager, 'another')
  expect(await manager.call('node/ls')).toHaveLength(3)
  const leakOfNode = /^.*Warning: Node v(?:24\.21|26\.8)\.\d+ leaks .*\n(?:\(Use .*\n)?/m
  for (const { stderr } of [manager.process, worker.process, other.process])
    expect(stderr().replace(leakOfNode, '')).toBe('')
})
