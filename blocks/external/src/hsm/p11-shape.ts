// This file declares the used parts of node-webcrypto-p11. That package need not be installed, and its own types need
// the DOM types.
//
// In PKCS #11, a token is the container of keys in a hardware security module, and a slot is a reader that may hold one
// token. CKA_ID is the attribute by which the token identifies a key.

export interface P11Object {
  readonly getAttribute: (name: string) => unknown
}

/** A key on a token. */
export interface P11Key {
  /**
   * Three parts, joined by hyphens: `private`, `public` or `secret`, the key's handle in this session, and CKA_ID in
   * hex.
   */
  readonly id: string
  readonly type: 'public' | 'private' | 'secret'
  readonly algorithm: { readonly name: string; readonly label: string; readonly namedCurve?: string }
  readonly p11Object: P11Object
}

export interface P11KeyPair {
  readonly privateKey: P11Key
  readonly publicKey: P11Key
}

export interface P11Subtle {
  readonly generateKey: (
    algorithm: object,
    extractable: boolean,
    usages: readonly string[],
  ) => Promise<P11Key | P11KeyPair>
  readonly exportKey: (format: 'spki', key: P11Key) => Promise<ArrayBuffer>
  readonly sign: (algorithm: object, key: P11Key, data: Uint8Array) => Promise<ArrayBuffer>
  readonly encrypt: (algorithm: object, key: P11Key, data: Uint8Array) => Promise<ArrayBuffer>
  readonly decrypt: (algorithm: object, key: P11Key, data: Uint8Array) => Promise<ArrayBuffer>
}

export interface P11KeyStorage {
  readonly keys: () => Promise<readonly string[]>
  readonly getItem: (id: string, algorithm?: object, usages?: readonly string[]) => Promise<P11Key>
  readonly removeItem: (id: string) => Promise<void>
}

export interface P11Session {
  readonly login: (pin: string) => void
  readonly logout: () => void
  readonly close: () => void
}

export interface P11Token {
  readonly label: string
  readonly serialNumber: string
  readonly flags: number
}

export interface P11Slot {
  readonly open: (flags: number) => P11Session
  readonly getToken: () => P11Token
  readonly module: P11Library
}

/** A loaded PKCS #11 library. */
export interface P11Library {
  readonly initialize: (options: { readonly flags: number }) => void
  readonly getSlots: (withToken: true) => { readonly length: number; readonly items: (index: number) => P11Slot }
}

/** One session on a token, with methods in the style of Web Crypto. */
export interface P11Crypto {
  readonly slot: P11Slot
  readonly session: P11Session
  readonly subtle: P11Subtle
  readonly keyStorage: P11KeyStorage
}

/** The exports of `node-webcrypto-p11` that this package uses. */
export interface P11Package {
  /**
   * Loads and initializes a library with thread locking. Call it before {@link P11Package.Crypto}, which has no such
   * option.
   */
  readonly prepare?: (library: string) => void
  readonly Crypto: new (
    parameters: { readonly library: string; readonly slot: number } | { readonly session: P11Session },
  ) => P11Crypto
}
