export {
  admit,
  type Denial,
  type DenialCode,
  type ImageSignatures,
  signedFieldsFor,
  type Task,
  type TaskNode,
  type Verdict,
} from './admit/admit.ts'
export { admitManager, listSignedManagers } from './admit/admit-manager.ts'
export type { ExactFields } from './admit/exact-fields.ts'
export { type ImageReference, parseImage } from './admit/image-reference.ts'
export type { Permissions } from './admit/permissions.ts'
export type { Policy, Rule } from './admit/policy.ts'
export { isBarredFromService } from './admit/sealed-zone.ts'
export { isImageOfService } from './admit/service-images.ts'
export { TRUST_ERROR_CODES, TrustError, type TrustErrorCode } from './errors.ts'
export type { Json, JsonObject } from './json/json.ts'
export type { Target } from './metadata.ts'
export type { KeyReader, MetadataSource, PublicKey, TrustMemory, WrittenKey } from './ports.ts'
export { findTarget, type Repository, type SignedTarget } from './verify/repository.ts'
export { createTrust, openTrust, type Trust, type TrustParts } from './verify/trust.ts'
