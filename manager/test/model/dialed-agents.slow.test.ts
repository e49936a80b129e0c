// A longer search: MODEL_SEED=7 MODEL_RUNS=50 npx vitest run manager/test/model/dialed-agents
import { join } from 'node:path'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { startMachine, startManager } from '../agent/support/dialed-machine.ts'

const [SEED, RUNS] = [Number(process.env['MODEL_SEED'] ?? 1), Number(process.env['MODEL_RUNS'] ?? 2)]

/** Starts a server that has enrolled one agent. `model` says what `nodeOf` must answer. */
async function startSystem() {
  const directory = join(tempDir(), 'manager')
  const machine = await startMachine()
  const { url } = machine
  let [manager, dialed] = [await startManager(directory), machine.dialed]
  let ends = await machine.dial(manager)
  const model = { nodeId: '', isMember: false, hasLabels: false }
  /** The signals that `nodeOf` has given for the present connection. */
  const signals: AbortSignal[] = []
  const expectAborted = (): void => expect(signals.splice(0).filter(({ aborted }) => !aborted)).toEqual([])
  const reconnect = async (): Promise<void> => {
    ends.client.close()
    expectAborted()
    ends = await machine.dial(manager)
  }
  const steps = {
    reconnect,
    enrol: async () => {
      await reconnect()
      const { id } = await dialed.join(ends.socket, await machine.tokenOf(manager))
      Object.assign(model, { nodeId: id, isMember: true, hasLabels: true })
    },
    evict: async () => {
      if (model.isMember) await manager.nodes.evict(model.nodeId)
      model.isMember = false
      expectAborted()
    },
    changeLabels: async () => {
      if (!model.isMember) return
      model.hasLabels = !model.hasLabels
      await manager.nodes.label(model.nodeId, { set: { url: model.hasLabels ? url : 'elsewhere' } })
    },
    restartServer: async () => {
      await manager.close()
      expectAborted()
      manager = await startManager(directory)
      await reconnect()
    },
    restartAgent: async () => {
      await dialed.close()
      dialed = await machine.open()
      await reconnect()
    },
  }
  const check = async (): Promise<void> => {
    const isKnown = model.isMember && model.hasLabels
    const [node, server] = await Promise.all([manager.nodeOf(ends.client), dialed.managerOf(ends.socket)])
    expect(node?.nodeId).toBe(isKnown ? model.nodeId : undefined)
    if (node === null) return
    expect([node.signal.aborted, server === null]).toEqual([false, false])
    signals.push(node.signal)
  }
  await steps.enrol()
  return {
    steps,
    check,
    [Symbol.asyncDispose]: async () => {
      await Promise.all([dialed.close(), manager.close()])
    },
  }
}

it(
  'manager.nodeOf gives a node exactly while it is a member with the labels of the socket',
  async () => {
    const step = fc.constantFrom('enrol', 'evict', 'changeLabels', 'reconnect', 'restartServer', 'restartAgent')
    await fc.assert(
      fc.property(fc.array(step, { minLength: 8, maxLength: 12 }), async (names) => {
        await using system = await startSystem()
        for (const name of names) {
          await system.steps[name]()
          await system.check()
        }
      }),
      { seed: SEED, numRuns: RUNS, endOnFailure: true },
    )
  },
  RUNS * 180_000,
)
