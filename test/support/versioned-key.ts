import type { Signer } from 'leastwise/identity'
import { createNodeKey } from 'leastwise/identity/node'

/** A key in a KMS that signs with its newest version. It is a class, so `sign` needs its receiver. */
export class VersionedKey implements Signer {
  readonly first: Signer = createNodeKey()
  readonly keyType: Signer['keyType'] = this.first.keyType
  readonly publicKey: Uint8Array = this.first.publicKey
  #used = this.first

  async sign(data: Uint8Array): Promise<Uint8Array<ArrayBuffer>> {
    return await this.#used.sign(data)
  }

  rotate(): void {
    this.#used = createNodeKey()
  }

  pinFirst(): void {
    this.#used = this.first
  }
}
