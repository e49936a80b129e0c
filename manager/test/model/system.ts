import { setTimeout as pause } from 'node:timers/promises'
import type { Manager, Node } from 'leastwise'
import { createTestbed, type Testbed } from 'leastwise/testing'
import { type CopyRun, copyOf } from './copies.ts'
import { MACHINES, type Machine, ZONES } from './model.ts'
import { type Run, workOf } from './work.ts'

export interface Entry {
  readonly text: string
  readonly trouble?: 'decide throws' | 'evolve throws' | 'no state'
}

/** A decider as hosts write them: it changes its state in place, and fails for some input. */
const ledgerDecider = () => ({
  initial: { texts: [] as string[] },
  decide: (_state: { texts: string[] }, entry: Entry) => {
    if (entry.trouble === 'decide throws') throw new Error('refused')
    return [entry]
  },
  evolve: (state: { texts: string[] }, { text, trouble }: Entry) => {
    state.texts.push(text)
    if (trouble === 'evolve throws') throw new Error('no case for this event')
    return trouble === 'no state' ? (undefined as never) : state
  },
})

type LedgerManager = Manager<{ ledger: ReturnType<typeof ledgerDecider> }>

interface MachineState {
  /** Grows with each eviction, after which the machine joins as a new node. */
  life: number
  id: string
  node: Node | null
  /** Set while its connections are cut. */
  reconnect: (() => void) | null
}

export const LISTEN = '127.0.0.1:4242'
/** A law gets this long in real time to come true. Only a failing run waits for it. */
const PATIENCE_MS = 20_000
const STEP_MS = 500

/** The calls of a testbed that the model uses. */
export type Bed = Omit<Testbed, 'sleep' | typeof Symbol.asyncDispose>

/** A manager and three nodes on a testbed, with a record of all that they told their host. */
export class System implements AsyncDisposable {
  readonly testbed: Bed
  readonly runs: Run[] = []
  readonly copies: CopyRun[] = []
  /** Events and errors, which must contain no value of a secret. */
  readonly told: unknown[] = []
  readonly machines = Object.fromEntries(
    MACHINES.map((name) => [name, { life: 0, id: '', node: null, reconnect: null }]),
  ) as Record<Machine, MachineState>

  /** Null while it is closed. */
  openManager: LedgerManager | null = null

  constructor(testbed: Bed = createTestbed()) {
    this.testbed = testbed
  }

  /** The manager, which is opened if it is closed. */
  async manager(): Promise<LedgerManager> {
    this.openManager ??= await this.testbed.openManager({
      directory: 'manager',
      listen: LISTEN,
      trustDomain: 'model.example',
      state: { ledger: ledgerDecider() },
      onEvent: (event) => this.told.push(event),
    })
    return this.openManager
  }

  async closeManager(): Promise<void> {
    await this.openManager?.close()
    this.openManager = null
  }

  /** Opens the node of a machine if it is closed. A new machine joins. */
  async openNode(name: Machine): Promise<void> {
    const machine = this.machines[name]
    if (machine.node !== null) return
    const zone = ZONES[name]
    const joining = machine.id === '' ? await (await this.manager()).tokens.create({ role: 'worker', zone }) : null
    machine.node = await this.drive(
      this.testbed.openNode({
        directory: `${name}-${machine.life}`,
        managers: [LISTEN],
        ...(joining === null ? {} : { token: joining.token }),
        onEvent: (event) => this.told.push(event),
      }),
    )
    machine.id = machine.node.id
    machine.node.run(workOf(this.runs))
    machine.node.run('copy', copyOf(this.copies, { nodeId: machine.id, zone }))
  }

  async closeNode(name: Machine): Promise<void> {
    const machine = this.machines[name]
    if (machine.node !== null) await this.drive(machine.node.close())
    machine.node = null
  }

  disconnect(name: Machine): void {
    const machine = this.machines[name]
    machine.reconnect ??= this.testbed.disconnect(machine)
  }

  reconnect(name: Machine): void {
    this.machines[name].reconnect?.()
    this.machines[name].reconnect = null
  }

  /** Lets time pass until `check` does not throw. After the patience it throws what `check` threw. */
  async until(check: () => void): Promise<void> {
    const end = performance.now() + PATIENCE_MS
    for (let tries = 1; ; tries += 1) {
      try {
        check()
        return
      } catch (error) {
        if (performance.now() > end) throw error
      }
      // The steps grow, so that a wait of a minute takes few of them.
      await (tries <= 2 ? pause(1) : this.testbed.advance(Math.min(tries, 10) * STEP_MS))
    }
  }

  /** Lets time pass until a call has settled. */
  async drive<Result>(call: Promise<Result>): Promise<Result> {
    let isSettled = false
    void Promise.allSettled([call]).then(() => {
      isSettled = true
    })
    await this.until(() => {
      if (!isSettled) throw new Error('a call hangs')
    })
    return await call
  }

  /** The code of the error with which a call was refused, or null if it succeeded. */
  async refusalOf(call: Promise<unknown>): Promise<string | null> {
    try {
      await this.drive(call)
      return null
    } catch (error) {
      const { code, message } = error as Error & { readonly code?: string }
      this.told.push(message)
      return code ?? message
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.drive(this.testbed.close())
  }
}
