// The form of a scenario, and the steps that several scenarios share.
import { errorCodeOf } from '@leastwise/base'
import { eventually, type Needs, type Side, type Worker } from './side.ts'

export interface Scenario extends Needs {
  /** For an intended difference, this is the first cell of its row in the manual. */
  readonly situation: string
  /** The outcome on both sides. An intended difference has none, because the manual has its two outcomes. */
  readonly outcome?: string
  /** Returns what it has observed, in the words of the manual. */
  readonly run: (side: Side) => Promise<string>
}

export const join = async (side: Side, machine: string, zone?: string): Promise<Worker> =>
  await side.start(machine, (await side.createToken(zone === undefined ? {} : { zone })).token)

/** Returns the code of the failure, or `succeeds`. */
export const codeOf = async (call: Promise<unknown>): Promise<string> =>
  await call.then(
    () => 'succeeds',
    (error: unknown) => errorCodeOf(error) ?? String(error),
  )

/** Returns `refused` for one of these codes. Each side has its own code, and any other failure is no refusal. */
export async function refusalOf(call: Promise<unknown>, ...codes: readonly string[]): Promise<string> {
  const code = await codeOf(call)
  return codes.includes(code) ? 'refused' : code
}

export async function delivered(side: Side, worker: Worker, value: string): Promise<void> {
  await eventually(side, `the delivery of ${value}`, () => worker.values().includes(value))
}

/** Creates a secret whose value is its name, and waits until a task of the worker has it. Returns the task's id. */
export async function deliver(side: Side, worker: Worker, name: string): Promise<string> {
  await side.create(name, name)
  const taskId = await side.assign(worker, name)
  await delivered(side, worker, name)
  return taskId
}

export const memberOf = async (side: Side, id: string) => (await side.workers()).find((member) => member.id === id)

/** Says who a worker is now, after it has shown that the server serves it. */
export async function describeReturn(side: Side, worker: Worker, formerId: string): Promise<string> {
  await deliver(side, worker, 'proof')
  const { zone } = (await memberOf(side, worker.id()))!
  return `${worker.id() === formerId ? 'the same id' : 'a new id'}, in the zone ${zone}`
}

/** Restarts the server, and returns the function that restores its present state. */
export async function takeBackup(side: Side): Promise<() => Promise<void>> {
  await side.stop()
  const restore = await side.backUp()
  await side.open()
  return async () => {
    await side.stop()
    await restore()
    await side.open()
  }
}
