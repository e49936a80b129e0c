import { toBytes } from '@leastwise/base'

/** The key of the hook that Node's `inspect` calls. */
export const INSPECT: symbol = Symbol.for('nodejs.util.inspect.custom')

/**
 * A container for secret bytes. It hides them from logs, and overwrites them with zeros when it is disposed.
 *
 * The bytes are in a `#private` field, which logging, `JSON.stringify`, spreading and `structuredClone` cannot read. As
 * a string, the object is its `kind` in brackets. Wiping is best effort, because the JavaScript engine may have moved
 * or copied the bytes.
 */
export abstract class SecretBytes implements Disposable {
  // Sets the hook for Node's `inspect`. It is set here because `isolatedDeclarations` does not allow this computed
  // member name.
  static {
    Object.defineProperty(SecretBytes.prototype, INSPECT, {
      value: function (this: SecretBytes): string {
        return this.toString()
      },
    })
  }

  readonly #bytes: Uint8Array<ArrayBuffer>
  #wiped = false

  /** Copies the bytes. The caller is responsible for wiping its own array. */
  protected constructor(bytes: Uint8Array) {
    this.#bytes = Uint8Array.from(bytes)
  }

  /** The name of this kind of secret, which is printed instead of the bytes. */
  abstract get kind(): string

  /** True until the object is disposed, which wipes the bytes. */
  get isOpen(): boolean {
    return !this.#wiped
  }

  /**
   * Calls `use` with the secret bytes, without copying them.
   *
   * @param use - Must not change the bytes. It must not keep the array after it returns, or after its promise settles,
   *   because disposing this object overwrites that array.
   * @returns The result of `use`.
   * @throws TypeError if the object was disposed, so that zeros are never mistaken for the secret.
   */
  expose<T>(use: (bytes: Uint8Array<ArrayBuffer>) => T): T {
    if (this.#wiped) throw new TypeError(`the ${this.kind} was wiped; keep its scope open for as long as it is used`)
    return use(this.#bytes)
  }

  toString(): string {
    return `[${this.kind}]`
  }

  toJSON(): string {
    return this.toString()
  }

  /** Overwrites the bytes with zeros. May be called more than once. */
  [Symbol.dispose](): void {
    this.#bytes.fill(0)
    this.#wiped = true
  }
}

/** Reads the argument of a secret's constructor. `name` begins the message of the `RangeError` for a wrong length. */
export function readSecretBytes(name: string, given: Uint8Array, length: number): Uint8Array {
  const bytes = toBytes('bytes', given)
  if (bytes.length !== length) throw new RangeError(`${name} must have ${length} bytes, not ${bytes.length}`)
  return bytes
}

/** Creates a secret, and wipes `bytes`. So the secret has the only copy. */
export function moveIntoSecret<Secret>(SecretClass: new (bytes: Uint8Array) => Secret, bytes: Uint8Array): Secret {
  const secret = new SecretClass(bytes)
  bytes.fill(0)
  return secret
}
