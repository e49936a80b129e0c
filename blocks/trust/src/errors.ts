import { recognizeCopiesOf } from '@leastwise/base'

/** Every code that this package gives; `docs/reference/errors.md` explains each. */
export const TRUST_ERROR_CODES = [
  // The file is not valid metadata, has a JSON member twice, or has a number that is not an integer. Remedy: Correct
  // the file, and sign it again.
  'METADATA_MALFORMED',
  // The file is too large, because it is the wrong file, or one role signs too much work. Remedy: Use another source,
  // or delegate to more roles.
  'METADATA_TOO_LARGE',
  // The source lacks a file, because its address is wrong or the copy is not complete. Remedy: Copy the whole
  // directory.
  'METADATA_MISSING',
  // The file is not signed by enough of the right keys. Cause: It was changed, or keys were replaced and it was not
  // signed again. Remedy: Sign it with the current keys. If it was not changed on purpose, suspect the source.
  'METADATA_UNSIGNED',
  // The signed metadata has expired. A node then starts no task, and opens no new sealed value. Cause: It was not
  // renewed, or the source withholds newer metadata. Remedy: Call `publisher.renew`, or compare with another
  // source.
  'METADATA_EXPIRED',
  // The metadata is older than a version that this node has already seen. Cause: An old copy, or an attack. Remedy: Use
  // another source.
  'METADATA_ROLLED_BACK',
  // The files of the source belong to different publications. Remedy: Copy them again, in one step.
  'METADATA_MIXED',
  // A delegated role is not signed by the keys of its delegation, or may not sign this name. Cause: A team changed its
  // keys without a new delegation. Remedy: Replace the keys of the role, or delegate the name to it.
  'DELEGATION_REFUSED',
  // The network is down, or the source answers with an error. Remedy: Read the error's field `cause`. The metadata that
  // was verified last stays valid until it expires. For a registry or a Notary server, check the login and the CA.
  'SOURCE_UNREACHABLE',
  // The clock shows an earlier time than at the last refresh. Remedy: Set the clock.
  'CLOCK_SET_BACK',
  // The file with the trusted root was deleted, or its path is wrong. Remedy: Restore it, or give the trusted root
  // again manually. For `openWorkCheck`, use a new reader key with an empty directory.
  'STATE_LOST',
  // A trusted root is stored here already. Remedy: Open the existing one.
  'STATE_EXISTS',
  // The file with the trusted root is damaged, or is the wrong file. Remedy: Restore it, or give the trusted root again
  // manually. For `openWorkCheck`, use a new reader key with an empty directory.
  'STATE_DAMAGED',
  // The file with the trusted root cannot be read or written. Cause: The disk is full, or permissions are missing.
  // A publisher also gets it if another one keeps its directory for a minute. Remedy: Read the error's field `cause`.
  'STATE_FAILED',
  // There is no role with this name. Remedy: Call `publisher.delegate` first.
  'ROLE_UNKNOWN',
  // The name of the work or role is empty, is in use, or has a control character. Remedy: Choose another name.
  'NAME_INVALID',
  // The file is not a public key that can sign, or there are too few different keys. Cause: It is a private key or a
  // certificate. Or a key in a rule for images is unreadable or too weak. Remedy: Give PEM public keys of the kinds
  // Ed25519, P-256 or P-384.
  'KEY_INVALID',
  // An earlier change is waiting for signatures. Remedy: Let them sign it with the publisher's `countersign`, or remove
  // it with `discard`.
  'DRAFT_WAITING',
  // The draft does not exist, or was published, discarded or changed in the meantime. Remedy: Call `publisher.status`
  // again.
  'DRAFT_CHANGED',
  // The zone has no key for sealed secrets. Remedy: Call `publisher.createZone` first.
  'ZONE_UNKNOWN',
  // The reader key cannot be used. Cause: It is damaged or incomplete, was removed, or belongs to another zone or to
  // other operators. Or the node cannot get metadata that lists the key. Remedy: Give the whole result of
  // `publisher.addReader`, and publish the newest metadata.
  'READER_KEY_INVALID',
  // A node refuses the value of a sealed secret. Cause: The server has an older value, the node has older metadata, or
  // the server has replaced the value. Remedy: Publish the newest metadata, and send the files of
  // `publisher.sealedFiles` to the server. If that does not help, suspect the server.
  'SEALED_VALUE_REFUSED',
  // The value to seal is empty, has only line ends, or is too large. Remedy: Give 1 to 511,687 bytes.
  'SEALED_VALUE_SIZE',
  // The operator's directory lacks the zone key or a sealed value. Cause: Another operator has the file, the passphrase
  // is wrong, or the file was deleted. Remedy: Give the passphrase, or copy the file from that operator or from a
  // backup.
  'SEALED_FILE_MISSING',
  // The server has a publication that this directory lacks. Cause: Another operator has signed or sealed something, or
  // a thief has used a signing key. Remedy: Get that operator's changes, as with `git pull`, and repeat the call. If
  // only an older backup of the directory is left, [restore
  // it](../../examples/signed-jobs/runbooks.md#restore-an-older-trust). If no operator has made the change, follow the
  // page "After a leak".
  'PUBLICATION_BEHIND',
  // The operators have not signed this work for this zone. The message has the reasons. Cause: The work was changed or
  // withdrawn. If the error has a `cause`, the worker could not get the newest metadata. Remedy: Sign the work, and
  // publish the metadata. If nobody has asked for this work, suspect the server.
  'WORK_REFUSED',
  // The result of `openWorkCheck` was used after its `close`. Remedy: Close it after the last task has ended.
  'ALREADY_CLOSED',
] as const

/** The code of a {@link TrustError}. */
export type TrustErrorCode = (typeof TRUST_ERROR_CODES)[number]

/** The error class of this package. A message never contains the text that was refused. */
export class TrustError extends Error {
  static {
    recognizeCopiesOf(TrustError, 'TrustError')
  }

  override readonly name = 'TrustError'
  readonly code: TrustErrorCode

  constructor(code: TrustErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}
