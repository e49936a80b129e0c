// The limits that Kubernetes sets for the answer of a KMS v2 plug-in. The size of the annotations is limited by the
// maximum size of a wrapped key.

/** The answer of a KMS plug-in to `Encrypt`. All fields must be passed to `Decrypt` again. */
export interface KmsCiphertext {
  readonly ciphertext: Uint8Array<ArrayBuffer>
  readonly keyId: string
  /** The plug-in's annotations, in ascending order of their keys. Each key appears once. */
  readonly annotations: readonly KmsAnnotation[]
}

/** A key and value that a KMS plug-in attaches to a ciphertext. */
export interface KmsAnnotation {
  readonly key: string
  readonly value: Uint8Array<ArrayBuffer>
}

/** The maximum size in bytes of a KMS plug-in's ciphertext, and of its key id. */
export const MAX_KMS_FIELD_BYTES = 1024
/** The maximum number of annotations of a KMS ciphertext. A plug-in usually needs one or two. */
export const MAX_KMS_ANNOTATIONS = 16

// Kubernetes requires that an annotation key is an RFC 1123 domain name with at least one dot.
const LABEL = '[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?'
const DOMAIN = new RegExp(`^(?=.{1,253}$)${LABEL}(\\.${LABEL})+$`)

/** Whether the answer of a KMS plug-in is within the limits, and has valid, sorted annotation keys. */
export function isKmsCiphertext({ ciphertext, keyId, annotations }: KmsCiphertext): boolean {
  const idBytes = new TextEncoder().encode(keyId).length
  return (
    ciphertext.length > 0 &&
    ciphertext.length <= MAX_KMS_FIELD_BYTES &&
    idBytes > 0 &&
    idBytes <= MAX_KMS_FIELD_BYTES &&
    annotations.length <= MAX_KMS_ANNOTATIONS &&
    annotations.every(({ key }, at) => DOMAIN.test(key) && (at === 0 || (annotations[at - 1]?.key ?? '') < key))
  )
}
