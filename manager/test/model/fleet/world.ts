import { createHash } from 'node:crypto'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as turn } from 'node:timers/promises'
import type { Law } from './law-names.ts'
import { type Failure, type Input, type Machine, type Output, Process } from './machine.ts'
import { Network } from './network.ts'

/** The address of a balancer before the machines {@link World.behindBalancer}. */
export const BALANCER = '10.0.1.1'
const CALL_LIMIT_MS = 90_000
/** The fleet counts as idle this long after the script's last call. */
const IDLE_AFTER_MS = 3000

type Answer<Value = unknown> = { value: Value; failure?: never } | { value?: never; failure: Failure }

/** Machines, their network and the true time. The time jumps to the next packet or timer. */
export class World implements AsyncDisposable {
  /** Milliseconds since the start of the run. */
  now = 0
  readonly machines: Machine[] = []
  readonly behindBalancer: Machine[] = []
  readonly history: string[] = []
  /** The laws that the run has put to the test. */
  readonly exercised = new Set<Law>()
  readonly network = new Network(
    () => this.now,
    (host) =>
      host === BALANCER
        ? this.pick(this.behindBalancer.filter(({ process, isAsleep }) => process !== null && !isAsleep))
        : this.machines.find(({ address }) => address === host),
  )

  /** A disk in memory saves the waits for `fsync`. */
  readonly #root = mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'fleet-'))
  readonly #seed: number
  readonly #calls = new Map<number, { machine: Machine; resolve: (answer: Answer) => void }>()
  readonly #exits: Promise<unknown>[] = []
  #alarms: { at: number; ring: () => void }[] = []
  #idleFrom = 0
  #count = 0
  #boots = 0
  #draws = 0
  #failure: Error | null = null

  constructor(seed: number) {
    this.#seed = seed
  }

  /** A whole number from 0 to `end` - 1. */
  below(end: number): number {
    this.#draws += 1
    return createHash('sha256').update(`${this.#seed} ${this.#draws}`).digest().readUInt32LE() % end
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(Math.max(1, items.length))] as Item
  }

  note(who: string, text: string): void {
    this.history.push(
      `${(this.now / 1000).toFixed(3).padStart(11)} ${who.padEnd(9)} ${text.replaceAll(this.#root, '')}`,
    )
  }

  #end(text: string): void {
    this.note('FAILURE', text)
    this.#failure ??= new Error(text)
  }

  /** Ends the run. */
  fail(law: Law, text: string): void {
    this.#end(`the law "${law}" is broken: ${text}`)
  }

  /** Call it only in a situation that could break the law. */
  check(law: Law, holds: boolean, text: string): void {
    this.exercised.add(law)
    if (!holds) this.fail(law, text)
  }

  add(name: string): Machine {
    const faults = { clockOffsetMs: 0, isAsleep: false, isDiskFull: false, lostAnswers: null }
    const place = { address: `10.0.0.${this.machines.length + 1}`, directory: join(this.#root, name) }
    const machine: Machine = { name, ...place, ...faults, process: null, onReport: () => undefined }
    this.machines.push(machine)
    return machine
  }

  tell(machine: Machine, input: Input): void {
    this.#idleFrom = this.now + IDLE_AFTER_MS
    machine.process?.inbox.push({ at: this.now + 1, input })
  }

  /** Starts a process, and in it the program `FILE.FUNCTION` of the folder `machine`. */
  async boot(machine: Machine, program: string, options = {}): Promise<Answer> {
    this.kill(machine)
    this.#boots += 1
    machine.process = new Process(machine.address, `${this.#seed}.${this.#boots}`, this.now)
    this.tell(machine, { kind: 'disk', state: { isFull: machine.isDiskFull } })
    return await this.#call(machine, 'start', [program, options])
  }

  kill(machine: Machine): void {
    if (machine.process === null) return
    this.#exits.push(machine.process.kill())
    machine.process = null
    this.network.resetAll(machine)
    for (const [id, call] of this.#calls) if (call.machine === machine) this.#answer(id, { failure: { code: 'OFF' } })
  }

  #answer(id: number, answer: Answer): void {
    this.#calls.get(id)?.resolve(answer)
    this.#calls.delete(id)
  }

  async #call(machine: Machine, name: string, given: unknown[]): Promise<Answer> {
    if (machine.process === null) return { failure: { code: 'OFF' } }
    this.#count += 1
    const id = this.#count
    this.tell(machine, { kind: 'call', id, name, given })
    return await new Promise((resolve) => this.#calls.set(id, { machine, resolve }))
  }

  /** Calls a function of the machine's program. */
  async call<Value>(machine: Machine, name: string, ...given: unknown[]): Promise<Answer<Value>> {
    const late = this.sleep(CALL_LIMIT_MS).then(() => ({ failure: { code: 'NO_ANSWER' } }))
    return (await Promise.race([this.#call(machine, name, given), late])) as Answer<Value>
  }

  sleep(ms: number): Promise<void> {
    return new Promise((ring) => {
      this.#alarms = [...this.#alarms, { at: this.now + ms, ring }].sort((one, other) => one.at - other.at)
    })
  }

  #handle(machine: Machine, process: Process, output: Output): void {
    if (machine.process !== process) return
    if (output.kind === 'packet') this.network.send({ machine, process }, output.packet)
    else if (output.kind === 'answer')
      this.#answer(
        output.id,
        output.failure ? { failure: output.failure } : { value: JSON.parse(output.json ?? '') as unknown },
      )
    else if (output.kind === 'event') this.note(machine.name, `  ${output.event}`)
    else machine.onReport(output)
  }

  async #step(machine: Machine, process: Process): Promise<void> {
    await Promise.all(this.#exits.splice(0))
    const outputs = await process.step(this.now, machine.clockOffsetMs)
    if (outputs === null) {
      if (process.wasKilled) this.note(machine.name, 'is killed while it writes')
      else this.fail('remedy', `${machine.name} has crashed: ${process.errorOutput}`)
      this.kill(machine)
    }
    for (const output of outputs ?? []) this.#handle(machine, process, output)
    if (outputs?.every(({ kind }) => kind === 'packet') !== true) await turn()
  }

  /** Lets time pass until the script has ended, or a law is broken. */
  async run(script: () => Promise<void>): Promise<void> {
    const state = { isDone: false }
    const dueAt = ({ process, isAsleep }: Machine): number =>
      (isAsleep ? undefined : process?.dueAt(this.#idleFrom)) ?? Infinity
    void script()
      .catch((error: unknown) => this.#end(String((error as Error).stack)))
      .finally(() => Object.assign(state, { isDone: true }))
    await turn()
    while (!state.isDone && this.#failure === null) {
      const machine = this.machines.reduce((first, other) => (dueAt(other) < dueAt(first) ? other : first))
      const alarmAt = this.#alarms[0]?.at ?? Infinity
      this.now = Math.max(this.now, Math.min(alarmAt, dueAt(machine)))
      if (this.now === Infinity) throw new Error('the script waits, and nothing happens')
      if (machine.process !== null && dueAt(machine) < alarmAt) await this.#step(machine, machine.process)
      else {
        this.#alarms.shift()?.ring()
        await turn()
      }
    }
    if (this.#failure !== null) throw this.#failure
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // No call is answered, so the script stays where it is.
    await Promise.all([...this.#exits, ...this.machines.map(async ({ process }) => await process?.kill())])
    rmSync(this.#root, { recursive: true, force: true })
  }
}
