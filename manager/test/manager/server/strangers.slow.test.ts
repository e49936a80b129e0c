import { appendFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { afterAll, beforeAll, it } from 'vitest'
import { until } from '../../../../test/support/until.ts'
import type { NodeAnswer } from '../../../packages/contract/src/answers/nodes.ts'
import type { OperatorIdentityAnswer } from '../../../packages/contract/src/answers/operators.ts'
import { createIdentityFile } from '../../../packages/operator/src/identity-file.ts'
import { type Manager, Sandbox } from '../../cluster/support/cluster-processes.ts'
import { answerOf, operate } from '../../cluster/support/operator-command.ts'

/** More than a server takes from one address. */
const SILENT = 1100

let sandbox: Sandbox
let manager: Manager
let operators: string
let identity: string

beforeAll(async () => {
  sandbox = new Sandbox()
  manager = await sandbox.manager('manager', '127.0.0.1:0', { more: ['--operator-listen', '127.0.0.1:0'] })
  operators = String((await manager.process.wait('ready'))['operatorAddress'])
  identity = sandbox.path('operator.identity')
  const csr = await createIdentityFile(identity)
  const issued = await manager.call<OperatorIdentityAnswer>('operator/issue', { name: 'ann', csr })
  appendFileSync(identity, issued.certificate + issued.trustBundle)
})
afterAll(async () => {
  await sandbox[Symbol.asyncDispose]()
})

/** Connections that say nothing; whenever the server ends one, there is another. */
function silence(address: string): Disposable {
  const open = new Set<Socket>()
  let isOver = false
  const begin = (): void => {
    const socket = connect({ host: '127.0.0.1', port: Number(address.split(':')[1]) })
    open.add(socket.resume())
    socket.on('error', () => undefined)
    socket.once('close', () => {
      open.delete(socket)
      if (!isOver) setTimeout(begin, 100)
    })
  }
  for (let at = 0; at < SILENT; at += 1) begin()
  return {
    [Symbol.dispose]: () => {
      isOver = true
      for (const socket of open) socket.destroy()
    },
  }
}

it("an operator and a joining node can connect even if idle anonymous connections have reached the server's connection limit", async () => {
  using _toOperators = silence(operators)
  using _toNodes = silence(manager.address)
  const asked = ['node', 'ls', '--manager', operators, '--identity', identity, '--json']
  const nodes = async (): Promise<readonly NodeAnswer[]> => {
    const outcome = await operate(asked)
    return outcome.code === 0 ? answerOf<readonly NodeAnswer[]>(outcome) : []
  }
  await until('an answer for the operator', async () => (await nodes()).length === 1)
  await sandbox.worker(manager, 'worker')
  await until('the worker in the list', async () => (await nodes()).length === 2)
})
