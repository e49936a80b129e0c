import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Agent } from 'leastwise/agent'
import { openPublisher } from 'leastwise/trust/node'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { createSealingZone } from '../../../../test/blocks/trust/sealing-support.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { System } from '../system.ts'

export const ZONE = 'pay'
export const OPERATORS = ['first', 'second'] as const
export type Operator = (typeof OPERATORS)[number]

/** A manager that carries the publication, two operators with a trust directory each, and a node with a reader key. */
export class SealingSystem extends System {
  readonly #home = tempDir()
  #readerKey = ''
  #nodeCount = 0
  reader: Agent | null = null

  static async open(): Promise<SealingSystem> {
    const [system, { directory, readerKey }] = [new SealingSystem(), await createSealingZone()]
    system.#readerKey = readerKey
    for (const operator of OPERATORS) copyData(directory, system.directoryOf(operator))
    return system
  }

  directoryOf(operator: Operator): string {
    return join(this.#home, operator)
  }

  async publisherOf(operator: Operator): ReturnType<typeof openPublisher> {
    return await openPublisher({
      directory: this.directoryOf(operator),
      wrapper: clearWrapper,
      manager: await this.manager(),
      now: this.testbed.now,
      onWarning: (warning) => this.told.push(warning),
    })
  }

  /** Gives an operator the files and keys of the other one. */
  pull(from: Operator, to: Operator): void {
    rmSync(this.directoryOf(to), { recursive: true })
    copyData(this.directoryOf(from), this.directoryOf(to))
  }

  /** Closes the node, and opens it again. A new node joins, and has seen no metadata. */
  async reopenReader(isNew: boolean): Promise<Agent> {
    if (this.reader !== null) await this.drive(this.reader.close())
    const manager = await this.manager()
    if (isNew) this.#nodeCount += 1
    this.reader = await this.testbed.openAgent({
      directory: `reader-${this.#nodeCount}`,
      managers: [manager.address],
      ...(isNew ? { token: (await manager.tokens.create({ role: 'worker', zone: ZONE })).token } : {}),
      readerKey: this.#readerKey,
      onEvent: (event) => this.told.push(event),
    })
    return this.reader
  }
}
