// The bounds that Kubernetes sets for the answer of a KMS v2 plug-in. The size of a wrapped key bounds annotations.

/** What a plug-in gives back beside the ciphertext, to be shown to it again. */
export interface KmsCiphertext {
  readonly ciphertext: Uint8Array<ArrayBuffer>
  readonly keyId: string
  /** By key, in ascending order of the keys; each key once. */
  readonly annotations: readonly KmsAnnotation[]
}

/** One annotation. */
export interface KmsAnnotation {
  readonly key: string
  readonly value: Uint8Array<ArrayBuffer>
}

/** Most bytes of a ciphertext and of a key id. */
export const MAX_KMS_FIELD_BYTES = 1024
/** Most annotations; a plug-in needs one or two. */
export const MAX_KMS_ANNOTATIONS = 16

// RFC 1123 names with at least one dot, as Kubernetes asks for.
const LABEL = '[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?'
const DOMAIN = new RegExp(`^(?=.{1,253}$)${LABEL}(\\.${LABEL})+$`)

/** Whether the parts may be stored and shown to a plug-in again. */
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
