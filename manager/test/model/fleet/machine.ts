import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { deserialize, serialize } from 'node:v8'

/** The library that gives each process its own time of day, or undefined if it is not installed. */
export const LIBFAKETIME = (existsSync('/usr/lib') ? readdirSync('/usr/lib') : [])
  .map((platform) => `/usr/lib/${platform}/faketime/libfaketimeMT.so.1`)
  .find((path) => existsSync(path))

/** The true time at which each run begins. */
export const EPOCH = Date.UTC(2027, 0, 4)

/**
 * In an idle fleet, timers fire only at multiples of this time, as on a machine that saves power. Otherwise the polls of
 * the managers would take most of a run's processor time.
 */
const IDLE_TICK_MS = 3000

export interface Failure {
  readonly code: string
  readonly message?: string
}

export interface Packet {
  readonly connection: string
  readonly type: 'connect' | 'accepted' | 'data' | 'end' | 'reset'
  readonly host?: string
  readonly port?: number
}

export type Input =
  | { kind: 'packet'; packet: Packet; from: string }
  | { kind: 'disk'; state: { isFull?: boolean; changesUntilKill?: number } }
  | { kind: 'token'; token: string }
  | { kind: 'call'; id: number; name: string; given: unknown[] }

export type EventReport =
  | { kind: 'block-event'; json: string }
  /** A value leaves a manager. The fields are taken from the response. */
  | { kind: 'value-sent'; nodeId: string; name: string; version: number; value: string }
  | { kind: 'value-held'; nodeId: string; value: string }
  /** A value, a token or a key is in use. */
  | { kind: 'confidential'; text: string }

export type Report =
  | { kind: 'for-event-laws'; report: EventReport }
  | { kind: 'opened' | 'joined'; nodeId: string }
  | { kind: 'served'; nodeId: string; proof?: string }
  | { kind: 'asks-for-token' }
  | { kind: 'root-from-future' }
  | { kind: 'task-stopped' }
  | { kind: 'certified'; notAfter: number }
  | ({ kind: 'ended' } & Failure)

export type Output =
  | Report
  | { kind: 'event'; event: string }
  | { kind: 'packet'; packet: Packet }
  | { kind: 'answer'; id: number; json?: string; failure?: Failure }

interface StepResult {
  readonly outputs: Output[]
  readonly timerAt: number
  readonly shortTimerAt: number
}

/** A process from its start to its end. It runs only during {@link Process.step}. */
export class Process {
  /** The inputs that wait, in the order of their arrival. */
  inbox: { at: number; input: Input }[] = []
  /** The true time at which the monotonic clock was 0. A sleep moves it. */
  monotonicZero: number
  errorOutput = ''
  /** The next timer, by the monotonic clock. */
  #timerAt = Infinity
  #shortTimerAt = Infinity
  readonly #startedAt: number
  readonly #child: ChildProcess
  readonly #channel: Duplex
  readonly #exited: Promise<null>
  #ready: Promise<StepResult | null>
  #onResult: (result: StepResult | null) => void = () => undefined

  constructor(address: string, seed: string, now: number) {
    this.#startedAt = now
    this.monotonicZero = now
    const { FLEET_CHECKOUT, FLEET_PLANTED, NODE_COMPILE_CACHE } = process.env
    const faketime = { FAKETIME: '+0', FAKETIME_NO_CACHE: '1', FAKETIME_DONT_FAKE_MONOTONIC: '1', TZ: 'UTC' }
    const env = { FLEET_CHECKOUT, FLEET_PLANTED, NODE_COMPILE_CACHE, LD_PRELOAD: LIBFAKETIME, UV_THREADPOOL_SIZE: '1' }
    this.#child = spawn(process.execPath, [join(import.meta.dirname, 'machine/main.mjs')], {
      env: { ...faketime, ...env, MACHINE_ADDRESS: address, MACHINE_SEED: seed },
      stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
    })
    this.#channel = (this.#child.stdio[3] as Duplex).on('error', () => undefined)
    this.#child.stderr?.on('data', (text: Buffer) => {
      this.errorOutput += text.toString()
    })
    let bytes = Buffer.alloc(0)
    this.#channel.on('data', (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk])
      if (bytes.length < 4 || bytes.length < 4 + bytes.readUInt32LE()) return
      this.#onResult(deserialize(bytes.subarray(4)) as StepResult)
      bytes = Buffer.alloc(0)
    })
    this.#exited = new Promise((resolve) => this.#child.on('close', () => resolve(null)))
    void this.#exited.then(() => {
      // libfaketime removes these files only at an orderly exit.
      for (const name of ['faketime_shm', 'sem.faketime_sem'])
        rmSync(`/dev/shm/${name}_${this.#child.pid}`, { force: true })
      this.#onResult(null)
    })
    this.#ready = this.#nextResult()
  }

  get wasKilled(): boolean {
    return this.#child.signalCode === 'SIGKILL'
  }

  /** The true time at which the process has something to do. Timers after `idleFrom` may be late. */
  dueAt(idleFrom: number): number {
    const exact = this.monotonicZero + this.#timerAt
    const timerAt = exact <= idleFrom ? exact : Math.ceil(exact / IDLE_TICK_MS) * IDLE_TICK_MS
    return Math.min(this.inbox[0]?.at ?? Infinity, timerAt, this.monotonicZero + this.#shortTimerAt)
  }

  #nextResult(): Promise<StepResult | null> {
    return new Promise((resolve) => {
      this.#onResult = resolve
    })
  }

  /** Returns null if the process has ended. */
  async step(now: number, clockOffsetMs: number): Promise<Output[] | null> {
    if ((await this.#ready) === null) return null
    const inputs = this.inbox.splice(0, this.inbox.filter(({ at }) => at <= now).length).map(({ input }) => input)
    const wall = EPOCH + now + clockOffsetMs
    const times = { wall, monotonic: now - this.monotonicZero, sinceBoot: now - this.#startedAt }
    const body = serialize({ times, inputs })
    this.#ready = this.#nextResult()
    this.#channel.write(Buffer.concat([Buffer.from(Uint32Array.of(body.length).buffer), body]))
    const result = await this.#ready
    this.#timerAt = result?.timerAt ?? Infinity
    this.#shortTimerAt = result?.shortTimerAt ?? Infinity
    return result?.outputs ?? null
  }

  /** Resolves when the process is gone. */
  kill(): Promise<null> {
    this.#child.kill('SIGKILL')
    return this.#exited
  }
}

/** A machine keeps its address, its clock and its disk over restarts. */
export interface Machine {
  readonly name: string
  readonly address: string
  readonly directory: string
  process: Process | null
  clockOffsetMs: number
  isAsleep: boolean
  isDiskFull: boolean
  /** While it is set, each connection that the machine has opened loses its answers, beginning with this number. */
  lostAnswers: { readonly from: number; readonly isSilent: boolean } | null
  /** The ports that the machine may call. By default it may call all. */
  allowedPorts?: readonly number[]
  onReport: (report: Report) => void
}
