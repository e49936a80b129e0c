// The part of age-encryption that `trust` uses. The package's own declarations need the types of a browser.
export declare class Encrypter {
  addRecipient(recipient: string): void
  encrypt(file: string | Uint8Array): Promise<Uint8Array>
}
export declare class Decrypter {
  addIdentity(identity: string): void
  decrypt(file: Uint8Array): Promise<Uint8Array>
}
export declare function generateX25519Identity(): Promise<string>
export declare function identityToRecipient(identity: string): Promise<string>
export declare const armor: {
  encode(file: Uint8Array): string
  decode(text: string): Uint8Array
}
