// A store and a signer that fail, or let another process act first, when a scenario tells them to.

import { createPrivateKey } from 'node:crypto'
import type { Signer } from '@leastwise/identity'
import { openSigner, type Store } from '@leastwise/identity/node'
import type { Dice } from '../../../support/dice.ts'
import type { Stage } from './scenario.ts'

export const STORE_FAULTS = ['a read fails', 'a write is lost', 'a response is lost'] as const
export const SIGNER_FAULTS = ['the signer is down', 'the signature is wrong'] as const

type Fault = (typeof SIGNER_FAULTS)[number] | (typeof STORE_FAULTS)[number]
type Moment = 'signature' | 'write'

export function seededKey(dice: Dice): Signer {
  const jwk = { kty: 'OKP', crv: 'Ed25519', d: dice.bytes(32).toString('base64url'), x: '' }
  return openSigner(createPrivateKey({ key: jwk, format: 'jwk' }).export({ type: 'pkcs8', format: 'der' }))
}

export class FailingPorts {
  readonly #stage: Stage
  #fault: { readonly kind: Fault; chancesToSkip: number } | undefined
  #rival: { readonly moment: Moment; readonly act: () => Promise<unknown> } | undefined

  constructor(stage: Stage) {
    this.#stage = stage
  }

  /** The fault strikes once: at its next chance, or at one of the two after that. */
  plant(kinds: readonly Fault[]): void {
    const { dice } = this.#stage
    this.#fault = { kind: dice.pick(kinds), chancesToSkip: dice.pick([0, 0, 0, 1, 2]) }
  }

  /** Lets another process act just before the next signature or write. */
  before(moment: Moment, act: () => Promise<unknown>): void {
    this.#rival = { moment, act }
  }

  mend(): void {
    this.#fault = undefined
    this.#rival = undefined
  }

  #strikes(kind: Fault): boolean {
    if (this.#fault?.kind !== kind) return false
    this.#fault.chancesToSkip -= 1
    return this.#fault.chancesToSkip === -1
  }

  async #letRivalAct(moment: Moment): Promise<void> {
    const rival = this.#rival
    if (rival?.moment !== moment) return
    this.#rival = undefined
    await rival.act()
  }

  store(records: Required<Omit<Store, 'pollMs'>>): Store {
    const { trace } = this.#stage
    return {
      ...records,
      pollMs: 60_000,
      read: async (name, from) => {
        trace.note('read', name, from)
        if (this.#strikes('a read fails')) throw new Error('a read fails')
        return await records.read(name, from)
      },
      append: async (name, index, record) => {
        await this.#letRivalAct('write')
        if (this.#strikes('a write is lost')) throw new Error('a write is lost')
        const isStored = await records.append(name, index, record)
        trace.note('append', name, index, isStored ? 'is stored' : 'is overtaken')
        if (this.#strikes('a response is lost')) throw new Error('a response is lost')
        return isStored
      },
    }
  }

  signer(name: string, key: Signer): Signer {
    return {
      keyType: key.keyType,
      publicKey: key.publicKey,
      sign: async (data) => {
        this.#stage.trace.note(name, 'signs')
        await this.#letRivalAct('signature')
        if (this.#strikes('the signer is down')) throw new Error('the signer is down')
        return await key.sign(this.#strikes('the signature is wrong') ? Uint8Array.of(0) : data)
      },
    }
  }
}
