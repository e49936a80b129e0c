// The names of `index.ts`, and the lower parts for applications that keep their own state.

export type { Now } from '@leastwise/base'
export type { AltName } from './certificate/alt-names.ts'
export type { Extensions, KeyUsage } from './certificate/extensions.ts'
export type { PathRules } from './certificate/issuer-rules.ts'
export type { DistinguishedName, NameAttribute } from './certificate/name.ts'
export type { NameConstraints, NameSubtree } from './certificate/name-constraints.ts'
export type { NodeSubject } from './certificate/node-identity.ts'
export type { Validity } from './certificate/validity.ts'
export type { IdentityErrorOptions } from './errors.ts'
export type {
  CertificateEviction,
  Eviction,
  EvictionReason,
  EvictionSubject,
  NodeEviction,
} from './eviction/eviction.ts'
export {
  type EvictionBook,
  type EvictionCommand,
  type EvictionEvent,
  evictionBook,
  evictionsIn,
} from './eviction/eviction-book.ts'
export type { EvictionSet } from './eviction/eviction-set.ts'
export {
  type EvictionView,
  listedIssuers,
  type NotEvictedOptions,
  noEvictions,
  notEvicted,
  viewOf,
} from './eviction/eviction-view.ts'
export { evictionsFrom } from './eviction/evictions-from.ts'
export {
  type EvictionFollower,
  type EvictionIntake,
  type EvictionTrust,
  type HeldEvictions,
  type HoldEvictionsOptions,
  holdEvictions,
} from './eviction/held-evictions.ts'
export type { EvictionList } from './eviction/list-codec.ts'
export { type ListSigner, signEvictionList } from './eviction/signed-list.ts'
export { decodeEvictionView, encodeEvictionView } from './eviction/view-codec.ts'
export { type CfsslUrl, parseCfsslUrl } from './external/cfssl-url.ts'
export {
  type ExternalAuthority,
  type ExternalAuthorityOptions,
  openExternalAuthority,
} from './external/external-authority.ts'
export type { HttpAnswer, HttpPost, HttpRequest, RequestAuthenticator } from './external/ports.ts'
export type { Revocation } from './external/revoke.ts'
export type { SigningAuthority, SigningOptions } from './external/signing-authority.ts'
export { allowManagerIssuing, type IntermediateGrant } from './extras/intermediates/intermediate-grant.ts'
export { issueIntermediate } from './extras/intermediates/issue-intermediate.ts'
export {
  activeOperator,
  type OperatorCommand,
  type OperatorEvent,
  type OperatorRecord,
  type Operators,
  operators,
} from './extras/operators/operators.ts'
export {
  type OperatorIdentity,
  type VerifyOperatorOptions,
  verifyOperator,
} from './extras/operators/verify-operator.ts'
export type { RotationBlocker, RotationBlockerCode, RotationPlan } from './extras/phased-rotation/plan.ts'
export type { Straggler, StragglerReason } from './extras/phased-rotation/stragglers.ts'
export { isRootVouchedFor } from './extras/phased-rotation/vouched-root.ts'
export { type PlanRecoveryOptions, planRecovery, type RecoveryPlan } from './extras/recovery-requests/plan-recovery.ts'
export {
  type ProvenRecovery,
  type ProveRecoveryOptions,
  proveRecovery,
  type RecoveryRequest,
} from './extras/recovery-requests/prove-recovery.ts'
export type { RecoveryChallenges } from './extras/recovery-requests/recovery-challenge.ts'
export { createRecoveryChallenges } from './extras/recovery-requests/recovery-challenge.ts'
export type { RecoveryStatement } from './extras/recovery-requests/recovery-statement.ts'
export { signRecovery } from './extras/recovery-requests/recovery-statement.ts'
export { type DueOptions, dueRenewals } from './extras/renewal-batches/due.ts'
export {
  nextToShorten,
  type OverlongOptions,
  overlongNodes,
  type ShorteningOptions,
} from './extras/renewal-batches/overlong.ts'
export { createSchedule, type Schedule, type ScheduleOptions } from './extras/renewal-batches/schedule.ts'
export { allowSpiffeIds, type SpiffeAuthorizer, type SpiffePeer, underSpiffePath } from './extras/spiffe/authorizers.ts'
export { parseSpiffeBundle, type SpiffeBundle } from './extras/spiffe/bundle.ts'
export type {
  FederatedDomain,
  FederationCommand,
  FederationEvent,
  TrustDomainRoots,
} from './extras/spiffe/federation.ts'
export { issueSvid, type SvidGrant } from './extras/spiffe/issue-svid.ts'
export { type SvidIdentity, type VerifySvidOptions, verifySvid } from './extras/spiffe/verify-svid.ts'
export * from './index.ts'
export { ofEvictedManager } from './intermediate/intermediate-manager.ts'
export type { AuthorityInput } from './issuing/authority.ts'
export { allowShortLifetime } from './issuing/grant.ts'
export type { GrantInput } from './issuing/issue.ts'
export { longestLifetimeMs } from './issuing/issue.ts'
export type { SubtleSigning, SubtleSigningAlgorithm, WebCryptoSignerParts } from './issuing/web-crypto-signer.ts'
export type { KeyType, NodeKeyType, SignatureAlgorithm } from './key-types.ts'
export { type MemberOptions, mayRenew, member } from './membership/member-authorizer.ts'
export { membership } from './membership/membership.ts'
export type { MembershipCommand, MembershipEvent, ShownCertificate } from './membership/membership-events.ts'
export type { Membership } from './membership/membership-state.ts'
export { listNodes, nodeOf } from './membership/membership-state.ts'
export type {
  AcceptedCertificate,
  Availability,
  CertificateStatus,
  EvictionRecord,
  LiveCertificate,
  NodeRecord,
} from './membership/node-record.ts'
export type { OperatorGrant } from './operator/issue-operator.ts'
export { issueOperatorCertificate } from './operator/issue-operator.ts'
export type { OperatorSubject } from './operator/operator-identity.ts'
export type { X509Input } from './pem/pem-file.ts'
export { type PemFileKind, pemInFile } from './pem/pem-file.ts'
export type { Decider, SyncSignatureVerifier, VerificationKey } from './ports.ts'
export {
  type Recoveries,
  type RecoveryClaim,
  type RecoveryCommand,
  type RecoveryEvent,
  recoveries,
} from './recovery/recoveries.ts'
export { type RenewalOptions, type RenewalState, renewals } from './renewal/renewal.ts'
export type { ClockReading, ClockSkew } from './renewal/skew.ts'
export { issuerClock } from './renewal/skew.ts'
export type { Trigger } from './renewal/trigger.ts'
export { createTrigger } from './renewal/trigger.ts'
export {
  type AuthorityCommand,
  type AuthorityEvent,
  type AuthorityState,
  clusterAuthority,
} from './rotation/authority-state.ts'
export type { IssuingParts } from './rotation/bundles.ts'
export { issuersOf, issuingPartsOf, joinBundleAt, trustBundleOf } from './rotation/bundles.ts'
export type { CrossSignOptions } from './rotation/cross-sign.ts'
export { crossSignRoot } from './rotation/cross-sign.ts'
export type { FoundedAuthority } from './rotation/founded.ts'
export type { MemberBehind, MembersBehind, RotationMember, RotationMembers } from './rotation/members-behind.ts'
export type { RotationPolicy, StragglerPolicy } from './rotation/policy.ts'
export { rootIdOf } from './rotation/root-id.ts'
export type { IssuingLoad, RootObservation, RotationCommand, RotationEvent } from './rotation/rotation-messages.ts'
export type {
  AuthorityRoot,
  NodeProgress,
  RootBridge,
  Rotation,
  RotationPhase,
  RotationTarget,
} from './rotation/rotation-state.ts'
export { allOf, type LeafAuthorizer } from './verifying/authorizer.ts'
export { verifyTrustBundleRoots } from './verifying/trust-bundle.ts'
export { type SyncVerifyPeerOptions, verifyPeerSync } from './verifying/verify.ts'
export { type VerifiedPath, type VerifyPathOptions, verifyPath } from './verifying/verify-path.ts'
