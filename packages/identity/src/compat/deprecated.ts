// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AcceptedCertificate} from `leastwise/identity/parts`. */
  AcceptedCertificate,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AddressClass} from `leastwise/identity/parts`. */
  AddressClass,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AltName} from `leastwise/identity/parts`. */
  AltName,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AuthorityCommand} from `leastwise/identity/parts`. */
  AuthorityCommand,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AuthorityEvent} from `leastwise/identity/parts`. */
  AuthorityEvent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AuthorityRoot} from `leastwise/identity/parts`. */
  AuthorityRoot,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AuthorityState} from `leastwise/identity/parts`. */
  AuthorityState,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Availability} from `leastwise/identity/parts`. */
  Availability,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.BridgeTrust} from `leastwise/identity/parts`. */
  BridgeTrust,
} from '../parts.ts'

/** @deprecated Import {@link parts.CLIENT_AUTH} from `leastwise/identity/parts`. */
export const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2'

/** @deprecated Import {@link parts.CROSS_SIGNED_LIFETIME_MS} from `leastwise/identity/parts`. */
export const CROSS_SIGNED_LIFETIME_MS: typeof parts.CROSS_SIGNED_LIFETIME_MS = parts.CROSS_SIGNED_LIFETIME_MS

export type {
  /** @deprecated Import {@link parts.CertificateEviction} from `leastwise/identity/parts`. */
  CertificateEviction,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.CertificateStatus} from `leastwise/identity/parts`. */
  CertificateStatus,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.CfsslRequestOptions} from `leastwise/identity/parts`. */
  CfsslRequestOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.CfsslUrl} from `leastwise/identity/parts`. */
  CfsslUrl,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ClockReading} from `leastwise/identity/parts`. */
  ClockReading,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ClockSkew} from `leastwise/identity/parts`. */
  ClockSkew,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Crl} from `leastwise/identity/parts`. */
  Crl,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.CrlOptions} from `leastwise/identity/parts`. */
  CrlOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.CrossSignOptions} from `leastwise/identity/parts`. */
  CrossSignOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.CrossSignedExpectation} from `leastwise/identity/parts`. */
  CrossSignedExpectation,
} from '../parts.ts'

/** @deprecated Import {@link parts.DEFAULT_BATCH_SIZE} from `leastwise/identity/parts`. */
export const DEFAULT_BATCH_SIZE = 100

/** @deprecated Import {@link parts.DEFAULT_BATCH_SPACING_MS} from `leastwise/identity/parts`. */
export const DEFAULT_BATCH_SPACING_MS = 1000

/** @deprecated Import {@link parts.DEFAULT_INTERMEDIATE_LIFETIME_MS} from `leastwise/identity/parts`. */
export const DEFAULT_INTERMEDIATE_LIFETIME_MS: typeof parts.DEFAULT_INTERMEDIATE_LIFETIME_MS = parts.DEFAULT_INTERMEDIATE_LIFETIME_MS

/** @deprecated Import {@link parts.DEFAULT_OPERATOR_LIFETIME_MS} from `leastwise/identity/parts`. */
export const DEFAULT_OPERATOR_LIFETIME_MS: typeof parts.DEFAULT_OPERATOR_LIFETIME_MS = parts.DEFAULT_OPERATOR_LIFETIME_MS

/** @deprecated Import {@link parts.DEFAULT_RECOVERY_GRACE_MS} from `leastwise/identity/parts`. */
export const DEFAULT_RECOVERY_GRACE_MS = 604_800_000

/** @deprecated Import {@link parts.DEFAULT_ROTATION_POLICY} from `leastwise/identity/parts`. */
export const DEFAULT_ROTATION_POLICY: typeof parts.DEFAULT_ROTATION_POLICY = parts.DEFAULT_ROTATION_POLICY

/** @deprecated Import {@link parts.DEFAULT_SHORTENING_WINDOW} from `leastwise/identity/parts`. */
export const DEFAULT_SHORTENING_WINDOW = 50

export type {
  /** @deprecated Import {@link parts.Decider} from `leastwise/identity/parts`. */
  Decider,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DistinguishedName} from `leastwise/identity/parts`. */
  DistinguishedName,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DueOptions} from `leastwise/identity/parts`. */
  DueOptions,
} from '../parts.ts'

/** @deprecated Import {@link parts.EVICTION_BEAT_MS} from `leastwise/identity/parts`. */
export const EVICTION_BEAT_MS = 300_000

/** @deprecated Import {@link parts.EVICTION_LIST_LIFETIME_MS} from `leastwise/identity/parts`. */
export const EVICTION_LIST_LIFETIME_MS = 86_400_000

export {
  /** @deprecated Import {@link parts.EVICTION_LIST_LIFE_MS} from `leastwise/identity/parts`. */
  EVICTION_LIST_LIFE_MS,
} from '../parts.ts'

/** @deprecated Import {@link parts.EVICTION_MARGIN_MS} from `leastwise/identity/parts`. */
export const EVICTION_MARGIN_MS = 604_800_000

/** @deprecated Import {@link parts.EXTERNAL_CA_DEADLINE_MS} from `leastwise/identity/parts`. */
export const EXTERNAL_CA_DEADLINE_MS = 5_000

export type {
  /** @deprecated Import {@link parts.Eviction} from `leastwise/identity/parts`. */
  Eviction,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionBook} from `leastwise/identity/parts`. */
  EvictionBook,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionCommand} from `leastwise/identity/parts`. */
  EvictionCommand,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionEvent} from `leastwise/identity/parts`. */
  EvictionEvent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionFollower} from `leastwise/identity/parts`. */
  EvictionFollower,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionIntake} from `leastwise/identity/parts`. */
  EvictionIntake,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionList} from `leastwise/identity/parts`. */
  EvictionList,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionPublisher} from `leastwise/identity/parts`. */
  EvictionPublisher,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionPublisherOptions} from `leastwise/identity/parts`. */
  EvictionPublisherOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionReason} from `leastwise/identity/parts`. */
  EvictionReason,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionRecord} from `leastwise/identity/parts`. */
  EvictionRecord,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionSet} from `leastwise/identity/parts`. */
  EvictionSet,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionSubject} from `leastwise/identity/parts`. */
  EvictionSubject,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionTrust} from `leastwise/identity/parts`. */
  EvictionTrust,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionView} from `leastwise/identity/parts`. */
  EvictionView,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Extensions} from `leastwise/identity/parts`. */
  Extensions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ExternalAuthority} from `leastwise/identity/parts`. */
  ExternalAuthority,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ExternalAuthorityOptions} from `leastwise/identity/parts`. */
  ExternalAuthorityOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FederatedDomain} from `leastwise/identity/parts`. */
  FederatedDomain,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FederationCommand} from `leastwise/identity/parts`. */
  FederationCommand,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FederationEvent} from `leastwise/identity/parts`. */
  FederationEvent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FoundedAuthority} from `leastwise/identity/parts`. */
  FoundedAuthority,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HeldEvictions} from `leastwise/identity/parts`. */
  HeldEvictions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HoldEvictionsOptions} from `leastwise/identity/parts`. */
  HoldEvictionsOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HttpAnswer} from `leastwise/identity/parts`. */
  HttpAnswer,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HttpPost} from `leastwise/identity/parts`. */
  HttpPost,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HttpRequest} from `leastwise/identity/parts`. */
  HttpRequest,
} from '../parts.ts'

/** @deprecated Import {@link parts.ISSUED_TOLERANCE_MS} from `leastwise/identity/parts`. */
export const ISSUED_TOLERANCE_MS = 60_000

export type {
  /** @deprecated Import {@link parts.IdentityErrorOptions} from `leastwise/identity/parts`. */
  IdentityErrorOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ImportOptions} from `leastwise/identity/parts`. */
  ImportOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IntermediateGrant} from `leastwise/identity/parts`. */
  IntermediateGrant,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IssuedExpectation} from `leastwise/identity/parts`. */
  IssuedExpectation,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IssuingLoad} from `leastwise/identity/parts`. */
  IssuingLoad,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IssuingParts} from `leastwise/identity/parts`. */
  IssuingParts,
} from '../parts.ts'

/** @deprecated Import {@link parts.JOIN_BUNDLE_TURN_MS} from `leastwise/identity/parts`. */
export const JOIN_BUNDLE_TURN_MS = 3_000

export type {
  /** @deprecated Import {@link parts.KeyType} from `leastwise/identity/parts`. */
  KeyType,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.KeyUsage} from `leastwise/identity/parts`. */
  KeyUsage,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.KeyWrapper} from `leastwise/identity/parts`. */
  KeyWrapper,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.LeafAuthorizer} from `leastwise/identity/parts`. */
  LeafAuthorizer,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ListSigner} from `leastwise/identity/parts`. */
  ListSigner,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.LiveCertificate} from `leastwise/identity/parts`. */
  LiveCertificate,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.LocalAuthorityOptions} from `leastwise/identity/parts`. */
  LocalAuthorityOptions,
} from '../parts.ts'

/** @deprecated Import {@link parts.MAX_BACKDATE_MS} from `leastwise/identity/parts`. */
export const MAX_BACKDATE_MS: typeof parts.MAX_BACKDATE_MS = parts.MAX_BACKDATE_MS

/** @deprecated Import {@link parts.MAX_CERTIFICATE_BYTES} from `leastwise/identity/parts`. */
export const MAX_CERTIFICATE_BYTES: typeof parts.MAX_CERTIFICATE_BYTES = parts.MAX_CERTIFICATE_BYTES

/** @deprecated Import {@link parts.MAX_CFSSL_ANSWER_BYTES} from `leastwise/identity/parts`. */
export const MAX_CFSSL_ANSWER_BYTES: typeof parts.MAX_CFSSL_ANSWER_BYTES = parts.MAX_CFSSL_ANSWER_BYTES

/** @deprecated Import {@link parts.MAX_CHAIN_CERTIFICATES} from `leastwise/identity/parts`. */
export const MAX_CHAIN_CERTIFICATES = 3

/** @deprecated Import {@link parts.MAX_CRL_ENTRIES} from `leastwise/identity/parts`. */
export const MAX_CRL_ENTRIES = 250_000

/** @deprecated Import {@link parts.MAX_CSR_BYTES} from `leastwise/identity/parts`. */
export const MAX_CSR_BYTES: typeof parts.MAX_CSR_BYTES = parts.MAX_CSR_BYTES

/** @deprecated Import {@link parts.MAX_EVICTIONS} from `leastwise/identity/parts`. */
export const MAX_EVICTIONS: typeof parts.MAX_EVICTIONS = parts.MAX_EVICTIONS

/** @deprecated Import {@link parts.MAX_EVICTION_LIST_BYTES} from `leastwise/identity/parts`. */
export const MAX_EVICTION_LIST_BYTES: typeof parts.MAX_EVICTION_LIST_BYTES = parts.MAX_EVICTION_LIST_BYTES

/** @deprecated Import {@link parts.MAX_EVICTION_LIST_LIFETIME_MS} from `leastwise/identity/parts`. */
export const MAX_EVICTION_LIST_LIFETIME_MS = 604_800_000

export {
  /** @deprecated Import {@link parts.MAX_EVICTION_LIST_LIFE_MS} from `leastwise/identity/parts`. */
  MAX_EVICTION_LIST_LIFE_MS,
} from '../parts.ts'

/** @deprecated Import {@link parts.MAX_EVICTION_VIEW_BYTES} from `leastwise/identity/parts`. */
export const MAX_EVICTION_VIEW_BYTES: typeof parts.MAX_EVICTION_VIEW_BYTES = parts.MAX_EVICTION_VIEW_BYTES

/** @deprecated Import {@link parts.MAX_FEDERATED_DOMAINS} from `leastwise/identity/parts`. */
export const MAX_FEDERATED_DOMAINS = 256

/** @deprecated Import {@link parts.MAX_INTERMEDIATE_LIFETIME_MS} from `leastwise/identity/parts`. */
export const MAX_INTERMEDIATE_LIFETIME_MS: typeof parts.MAX_INTERMEDIATE_LIFETIME_MS = parts.MAX_INTERMEDIATE_LIFETIME_MS

/** @deprecated Import {@link parts.MAX_INTERMEDIATE_ZONES} from `leastwise/identity/parts`. */
export const MAX_INTERMEDIATE_ZONES = 16

/** @deprecated Import {@link parts.MAX_LIVE_CERTIFICATES} from `leastwise/identity/parts`. */
export const MAX_LIVE_CERTIFICATES = 16

/** @deprecated Import {@link parts.MAX_NODES} from `leastwise/identity/parts`. */
export const MAX_NODES = 65_536

/** @deprecated Import {@link parts.MAX_OPERATORS} from `leastwise/identity/parts`. */
export const MAX_OPERATORS = 1024

/** @deprecated Import {@link parts.MAX_OPERATOR_LIFETIME_MS} from `leastwise/identity/parts`. */
export const MAX_OPERATOR_LIFETIME_MS: typeof parts.MAX_OPERATOR_LIFETIME_MS = parts.MAX_OPERATOR_LIFETIME_MS

/** @deprecated Import {@link parts.MAX_OPERATOR_NAME_LENGTH} from `leastwise/identity/parts`. */
export const MAX_OPERATOR_NAME_LENGTH = 128

/** @deprecated Import {@link parts.MAX_REASON_LENGTH} from `leastwise/identity/parts`. */
export const MAX_REASON_LENGTH = 256

/** @deprecated Import {@link parts.MAX_RECOVERY_GRACE_MS} from `leastwise/identity/parts`. */
export const MAX_RECOVERY_GRACE_MS: typeof parts.MAX_RECOVERY_GRACE_MS = parts.MAX_RECOVERY_GRACE_MS

/** @deprecated Import {@link parts.MAX_SCHEDULED} from `leastwise/identity/parts`. */
export const MAX_SCHEDULED: typeof parts.MAX_SCHEDULED = parts.MAX_SCHEDULED

/** @deprecated Import {@link parts.MAX_SCHEDULE_SLEEP_MS} from `leastwise/identity/parts`. */
export const MAX_SCHEDULE_SLEEP_MS = 60_000

/** @deprecated Import {@link parts.MAX_SLEEP_MS} from `leastwise/identity/parts`. */
export const MAX_SLEEP_MS = 3_600_000

/** @deprecated Import {@link parts.MAX_SPIFFE_BUNDLE_BYTES} from `leastwise/identity/parts`. */
export const MAX_SPIFFE_BUNDLE_BYTES: typeof parts.MAX_SPIFFE_BUNDLE_BYTES = parts.MAX_SPIFFE_BUNDLE_BYTES

/** @deprecated Import {@link parts.MAX_SPIFFE_BUNDLE_ROOTS} from `leastwise/identity/parts`. */
export const MAX_SPIFFE_BUNDLE_ROOTS = 128

/** @deprecated Import {@link parts.MAX_SPIFFE_ID_BYTES} from `leastwise/identity/parts`. */
export const MAX_SPIFFE_ID_BYTES = 2048

/** @deprecated Import {@link parts.MAX_TRUST_BUNDLE_BYTES} from `leastwise/identity/parts`. */
export const MAX_TRUST_BUNDLE_BYTES: typeof parts.MAX_TRUST_BUNDLE_BYTES = parts.MAX_TRUST_BUNDLE_BYTES

/** @deprecated Import {@link parts.MAX_TRUST_BUNDLE_ROOTS} from `leastwise/identity/parts`. */
export const MAX_TRUST_BUNDLE_ROOTS = 16

/** @deprecated Import {@link parts.MAX_TRUST_DOMAIN_BYTES} from `leastwise/identity/parts`. */
export const MAX_TRUST_DOMAIN_BYTES = 255

/** @deprecated Import {@link parts.MAX_URL_LENGTH} from `leastwise/identity/parts`. */
export const MAX_URL_LENGTH = 1024

/** @deprecated Import {@link parts.MIN_LIFETIME_MS} from `leastwise/identity/parts`. */
export const MIN_LIFETIME_MS: typeof parts.MIN_LIFETIME_MS = parts.MIN_LIFETIME_MS

/** @deprecated Import {@link parts.MIN_RENEWAL_SPACING_MS} from `leastwise/identity/parts`. */
export const MIN_RENEWAL_SPACING_MS = 1000

export type {
  /** @deprecated Import {@link parts.MemberBehind} from `leastwise/identity/parts`. */
  MemberBehind,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.MemberOptions} from `leastwise/identity/parts`. */
  MemberOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.MembersBehind} from `leastwise/identity/parts`. */
  MembersBehind,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Membership} from `leastwise/identity/parts`. */
  Membership,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.MembershipCommand} from `leastwise/identity/parts`. */
  MembershipCommand,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.MembershipEvent} from `leastwise/identity/parts`. */
  MembershipEvent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NameAttribute} from `leastwise/identity/parts`. */
  NameAttribute,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NameConstraints} from `leastwise/identity/parts`. */
  NameConstraints,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NameSubtree} from `leastwise/identity/parts`. */
  NameSubtree,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NamedDomain} from `leastwise/identity/parts`. */
  NamedDomain,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NodeEviction} from `leastwise/identity/parts`. */
  NodeEviction,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NodeKeyType} from `leastwise/identity/parts`. */
  NodeKeyType,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NodeProgress} from `leastwise/identity/parts`. */
  NodeProgress,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NodeRecord} from `leastwise/identity/parts`. */
  NodeRecord,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NodeSubject} from `leastwise/identity/parts`. */
  NodeSubject,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NotEvictedOptions} from `leastwise/identity/parts`. */
  NotEvictedOptions,
} from '../parts.ts'

/** @deprecated Import {@link parts.OPERATOR_PROFILE} from `leastwise/identity/parts`. */
export const OPERATOR_PROFILE: typeof parts.OPERATOR_PROFILE = parts.OPERATOR_PROFILE

/** @deprecated Import {@link parts.OPERATOR_UNIT} from `leastwise/identity/parts`. */
export const OPERATOR_UNIT = 'leastwise-operator'

export type {
  /** @deprecated Import {@link parts.ObserveOptions} from `leastwise/identity/parts`. */
  ObserveOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OperatorCommand} from `leastwise/identity/parts`. */
  OperatorCommand,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OperatorEvent} from `leastwise/identity/parts`. */
  OperatorEvent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OperatorGrant} from `leastwise/identity/parts`. */
  OperatorGrant,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OperatorIdentity} from `leastwise/identity/parts`. */
  OperatorIdentity,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OperatorRecord} from `leastwise/identity/parts`. */
  OperatorRecord,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OperatorSubject} from `leastwise/identity/parts`. */
  OperatorSubject,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Operators} from `leastwise/identity/parts`. */
  Operators,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OverlongOptions} from `leastwise/identity/parts`. */
  OverlongOptions,
} from '../parts.ts'

export {
  /** @deprecated Import {@link parts.POKE_SPACING_MS} from `leastwise/identity/parts`. */
  POKE_SPACING_MS,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PathRules} from `leastwise/identity/parts`. */
  PathRules,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PemFileKind} from `leastwise/identity/parts`. */
  PemFileKind,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PlanOptions} from `leastwise/identity/parts`. */
  PlanOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PlanRecoveryOptions} from `leastwise/identity/parts`. */
  PlanRecoveryOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Poke} from `leastwise/identity/parts`. */
  Poke,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ProveRecoveryOptions} from `leastwise/identity/parts`. */
  ProveRecoveryOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ProvenRecovery} from `leastwise/identity/parts`. */
  ProvenRecovery,
} from '../parts.ts'

/** @deprecated Import {@link parts.RECOVERY_APPROVAL_MS} from `leastwise/identity/parts`. */
export const RECOVERY_APPROVAL_MS = 86_400_000

/** @deprecated Import {@link parts.RECOVERY_CHALLENGE_BYTES} from `leastwise/identity/parts`. */
export const RECOVERY_CHALLENGE_BYTES = 40

/** @deprecated Import {@link parts.RECOVERY_CHALLENGE_TTL_MS} from `leastwise/identity/parts`. */
export const RECOVERY_CHALLENGE_TTL_MS = 60_000

/** @deprecated Import {@link parts.RENEWAL_BASE_MS} from `leastwise/identity/parts`. */
export const RENEWAL_BASE_MS = 5000

/** @deprecated Import {@link parts.RENEWAL_CAP_MS} from `leastwise/identity/parts`. */
export const RENEWAL_CAP_MS = 3_600_000

export type {
  /** @deprecated Import {@link parts.Recoveries} from `leastwise/identity/parts`. */
  Recoveries,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RecoveryChallenges} from `leastwise/identity/parts`. */
  RecoveryChallenges,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RecoveryClaim} from `leastwise/identity/parts`. */
  RecoveryClaim,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RecoveryCommand} from `leastwise/identity/parts`. */
  RecoveryCommand,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RecoveryEvent} from `leastwise/identity/parts`. */
  RecoveryEvent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RecoveryPlan} from `leastwise/identity/parts`. */
  RecoveryPlan,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RecoveryRequest} from `leastwise/identity/parts`. */
  RecoveryRequest,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RecoveryStatement} from `leastwise/identity/parts`. */
  RecoveryStatement,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RenewalOptions} from `leastwise/identity/parts`. */
  RenewalOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RenewalState} from `leastwise/identity/parts`. */
  RenewalState,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RequestAuthenticator} from `leastwise/identity/parts`. */
  RequestAuthenticator,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RetryOptions} from `leastwise/identity/parts`. */
  RetryOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Revocation} from `leastwise/identity/parts`. */
  Revocation,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RootBridge} from `leastwise/identity/parts`. */
  RootBridge,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RootObservation} from `leastwise/identity/parts`. */
  RootObservation,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RosterOptions} from `leastwise/identity/parts`. */
  RosterOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Rotation} from `leastwise/identity/parts`. */
  Rotation,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationBlocker} from `leastwise/identity/parts`. */
  RotationBlocker,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationBlockerCode} from `leastwise/identity/parts`. */
  RotationBlockerCode,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationCommand} from `leastwise/identity/parts`. */
  RotationCommand,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationEvent} from `leastwise/identity/parts`. */
  RotationEvent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationMember} from `leastwise/identity/parts`. */
  RotationMember,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationMembers} from `leastwise/identity/parts`. */
  RotationMembers,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationPhase} from `leastwise/identity/parts`. */
  RotationPhase,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationPlan} from `leastwise/identity/parts`. */
  RotationPlan,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationPolicy} from `leastwise/identity/parts`. */
  RotationPolicy,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationRoster} from `leastwise/identity/parts`. */
  RotationRoster,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationTarget} from `leastwise/identity/parts`. */
  RotationTarget,
} from '../parts.ts'

/** @deprecated Import {@link parts.SERVER_AUTH} from `leastwise/identity/parts`. */
export const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'

/** @deprecated Import {@link parts.SKEW_TOLERANCE_MS} from `leastwise/identity/parts`. */
export const SKEW_TOLERANCE_MS = 300_000

export type {
  /** @deprecated Import {@link parts.Schedule} from `leastwise/identity/parts`. */
  Schedule,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ScheduleOptions} from `leastwise/identity/parts`. */
  ScheduleOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ShorteningOptions} from `leastwise/identity/parts`. */
  ShorteningOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ShownCertificate} from `leastwise/identity/parts`. */
  ShownCertificate,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SignatureAlgorithm} from `leastwise/identity/parts`. */
  SignatureAlgorithm,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SigningAuthority} from `leastwise/identity/parts`. */
  SigningAuthority,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SigningOptions} from `leastwise/identity/parts`. */
  SigningOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SkewSample} from `leastwise/identity/parts`. */
  SkewSample,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SpiffeAuthorizer} from `leastwise/identity/parts`. */
  SpiffeAuthorizer,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SpiffeBundle} from `leastwise/identity/parts`. */
  SpiffeBundle,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SpiffePeer} from `leastwise/identity/parts`. */
  SpiffePeer,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Straggler} from `leastwise/identity/parts`. */
  Straggler,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.StragglerPolicy} from `leastwise/identity/parts`. */
  StragglerPolicy,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.StragglerReason} from `leastwise/identity/parts`. */
  StragglerReason,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SubtleSigning} from `leastwise/identity/parts`. */
  SubtleSigning,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SubtleSigningAlgorithm} from `leastwise/identity/parts`. */
  SubtleSigningAlgorithm,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SvidGrant} from `leastwise/identity/parts`. */
  SvidGrant,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SvidIdentity} from `leastwise/identity/parts`. */
  SvidIdentity,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SyncSignatureVerifier} from `leastwise/identity/parts`. */
  SyncSignatureVerifier,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SyncVerifyPathOptions} from `leastwise/identity/parts`. */
  SyncVerifyPathOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SyncVerifyPeerOptions} from `leastwise/identity/parts`. */
  SyncVerifyPeerOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SyncVerifySvidOptions} from `leastwise/identity/parts`. */
  SyncVerifySvidOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Trigger} from `leastwise/identity/parts`. */
  Trigger,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TrustDomainRoots} from `leastwise/identity/parts`. */
  TrustDomainRoots,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Validity} from `leastwise/identity/parts`. */
  Validity,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.VerificationKey} from `leastwise/identity/parts`. */
  VerificationKey,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.VerifiedPath} from `leastwise/identity/parts`. */
  VerifiedPath,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.VerifyEvictionListOptions} from `leastwise/identity/parts`. */
  VerifyEvictionListOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.VerifyOperatorOptions} from `leastwise/identity/parts`. */
  VerifyOperatorOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.VerifyPathOptions} from `leastwise/identity/parts`. */
  VerifyPathOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.VerifySvidOptions} from `leastwise/identity/parts`. */
  VerifySvidOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.WebCryptoSignerParts} from `leastwise/identity/parts`. */
  WebCryptoSignerParts,
} from '../parts.ts'

/** @deprecated Import {@link parts.activeOperator} from `leastwise/identity/parts`. */
export const activeOperator: typeof parts.activeOperator = parts.activeOperator

/** @deprecated Import {@link parts.allOf} from `leastwise/identity/parts`. */
export const allOf: typeof parts.allOf = parts.allOf

export {
  /** @deprecated Import {@link parts.allowManagerIssuing} from `leastwise/identity/parts`. */
  allowManagerIssuing,
} from '../parts.ts'

export {
  /** @deprecated Import {@link parts.allowShortLifetime} from `leastwise/identity/parts`. */
  allowShortLifetime,
} from '../parts.ts'

/** @deprecated Import {@link parts.allowSpiffeIds} from `leastwise/identity/parts`. */
export const allowSpiffeIds: typeof parts.allowSpiffeIds = parts.allowSpiffeIds

/** @deprecated Import {@link parts.authorityEvents} from `leastwise/identity/parts`. */
export const authorityEvents: typeof parts.authorityEvents = parts.authorityEvents

export {
  /** @deprecated Import {@link parts.authorityLife} from `leastwise/identity/parts`. */
  authorityLife,
} from '../parts.ts'

/** @deprecated Import {@link parts.certainSkewMs} from `leastwise/identity/parts`. */
export const certainSkewMs: typeof parts.certainSkewMs = parts.certainSkewMs

/** @deprecated Import {@link parts.changedNodes} from `leastwise/identity/parts`. */
export const changedNodes: typeof parts.changedNodes = parts.changedNodes

/** @deprecated Import {@link parts.classifyAddress} from `leastwise/identity/parts`. */
export const classifyAddress: typeof parts.classifyAddress = parts.classifyAddress

/** @deprecated Import {@link parts.clusterAuthority} from `leastwise/identity/parts`. */
export const clusterAuthority: typeof parts.clusterAuthority = parts.clusterAuthority

/** @deprecated Import {@link parts.comesFromRoots} from `leastwise/identity/parts`. */
export const comesFromRoots: typeof parts.comesFromRoots = parts.comesFromRoots

/** @deprecated Import {@link parts.countBehind} from `leastwise/identity/parts`. */
export const countBehind: typeof parts.countBehind = parts.countBehind

/** @deprecated Import {@link parts.createCrl} from `leastwise/identity/parts`. */
export const createCrl: typeof parts.createCrl = parts.createCrl

/** @deprecated Import {@link parts.createEvictionPublisher} from `leastwise/identity/parts`. */
export const createEvictionPublisher: typeof parts.createEvictionPublisher = parts.createEvictionPublisher

export {
  /** @deprecated Import {@link parts.createPoke} from `leastwise/identity/parts`. */
  createPoke,
} from '../parts.ts'

/** @deprecated Import {@link parts.createRecoveryChallenges} from `leastwise/identity/parts`. */
export const createRecoveryChallenges: typeof parts.createRecoveryChallenges = parts.createRecoveryChallenges

/** @deprecated Import {@link parts.createRotationRoster} from `leastwise/identity/parts`. */
export const createRotationRoster: typeof parts.createRotationRoster = parts.createRotationRoster

/** @deprecated Import {@link parts.createSchedule} from `leastwise/identity/parts`. */
export const createSchedule: typeof parts.createSchedule = parts.createSchedule

/** @deprecated Import {@link parts.createTrigger} from `leastwise/identity/parts`. */
export const createTrigger: typeof parts.createTrigger = parts.createTrigger

/** @deprecated Import {@link parts.crossSignRoot} from `leastwise/identity/parts`. */
export const crossSignRoot: typeof parts.crossSignRoot = parts.crossSignRoot

/** @deprecated Import {@link parts.decodeCfsslAnswer} from `leastwise/identity/parts`. */
export const decodeCfsslAnswer: typeof parts.decodeCfsslAnswer = parts.decodeCfsslAnswer

/** @deprecated Import {@link parts.decodeEvictionView} from `leastwise/identity/parts`. */
export const decodeEvictionView: typeof parts.decodeEvictionView = parts.decodeEvictionView

/** @deprecated Import {@link parts.dueRenewals} from `leastwise/identity/parts`. */
export const dueRenewals: typeof parts.dueRenewals = parts.dueRenewals

/** @deprecated Import {@link parts.emptyEvictionSet} from `leastwise/identity/parts`. */
export const emptyEvictionSet: typeof parts.emptyEvictionSet = parts.emptyEvictionSet

/** @deprecated Import {@link parts.encodeAuthenticatedRequest} from `leastwise/identity/parts`. */
export const encodeAuthenticatedRequest: typeof parts.encodeAuthenticatedRequest = parts.encodeAuthenticatedRequest

/** @deprecated Import {@link parts.encodeCfsslRequest} from `leastwise/identity/parts`. */
export const encodeCfsslRequest: typeof parts.encodeCfsslRequest = parts.encodeCfsslRequest

/** @deprecated Import {@link parts.encodeCrossSignRequest} from `leastwise/identity/parts`. */
export const encodeCrossSignRequest: typeof parts.encodeCrossSignRequest = parts.encodeCrossSignRequest

/** @deprecated Import {@link parts.encodeEcdsaSignature} from `leastwise/identity/parts`. */
export const encodeEcdsaSignature: typeof parts.encodeEcdsaSignature = parts.encodeEcdsaSignature

/** @deprecated Import {@link parts.encodeEvictionView} from `leastwise/identity/parts`. */
export const encodeEvictionView: typeof parts.encodeEvictionView = parts.encodeEvictionView

/** @deprecated Import {@link parts.evictionBook} from `leastwise/identity/parts`. */
export const evictionBook: typeof parts.evictionBook = parts.evictionBook

/** @deprecated Import {@link parts.evictionBookEvents} from `leastwise/identity/parts`. */
export const evictionBookEvents: typeof parts.evictionBookEvents = parts.evictionBookEvents

/** @deprecated Import {@link parts.evictionFromOperator} from `leastwise/identity/parts`. */
export const evictionFromOperator: typeof parts.evictionFromOperator = parts.evictionFromOperator

/** @deprecated Import {@link parts.evictionHitting} from `leastwise/identity/parts`. */
export const evictionHitting: typeof parts.evictionHitting = parts.evictionHitting

/** @deprecated Import {@link parts.evictionOf} from `leastwise/identity/parts`. */
export const evictionOf: typeof parts.evictionOf = parts.evictionOf

/** @deprecated Import {@link parts.evictionsDue} from `leastwise/identity/parts`. */
export const evictionsDue: typeof parts.evictionsDue = parts.evictionsDue

/** @deprecated Import {@link parts.evictionsFrom} from `leastwise/identity/parts`. */
export const evictionsFrom: typeof parts.evictionsFrom = parts.evictionsFrom

/** @deprecated Import {@link parts.evictionsIn} from `leastwise/identity/parts`. */
export const evictionsIn: typeof parts.evictionsIn = parts.evictionsIn

/** @deprecated Import {@link parts.evictionsSince} from `leastwise/identity/parts`. */
export const evictionsSince: typeof parts.evictionsSince = parts.evictionsSince

/** @deprecated Import {@link parts.federationEvents} from `leastwise/identity/parts`. */
export const federationEvents: typeof parts.federationEvents = parts.federationEvents

/** @deprecated Import {@link parts.findEviction} from `leastwise/identity/parts`. */
export const findEviction: typeof parts.findEviction = parts.findEviction

/** @deprecated Import {@link parts.formatSpiffeBundle} from `leastwise/identity/parts`. */
export const formatSpiffeBundle: typeof parts.formatSpiffeBundle = parts.formatSpiffeBundle

/** @deprecated Import {@link parts.holdEvictions} from `leastwise/identity/parts`. */
export const holdEvictions: typeof parts.holdEvictions = parts.holdEvictions

/** @deprecated Import {@link parts.importAuthority} from `leastwise/identity/parts`. */
export const importAuthority: typeof parts.importAuthority = parts.importAuthority

/** @deprecated Import {@link parts.inCluster} from `leastwise/identity/parts`. */
export const inCluster: typeof parts.inCluster = parts.inCluster

/** @deprecated Import {@link parts.isClosedAddress} from `leastwise/identity/parts`. */
export const isClosedAddress: typeof parts.isClosedAddress = parts.isClosedAddress

/** @deprecated Import {@link parts.isEvicted} from `leastwise/identity/parts`. */
export const isEvicted: typeof parts.isEvicted = parts.isEvicted

/** @deprecated Import {@link parts.isNodeEvicted} from `leastwise/identity/parts`. */
export const isNodeEvicted: typeof parts.isNodeEvicted = parts.isNodeEvicted

/** @deprecated Import {@link parts.isOverlong} from `leastwise/identity/parts`. */
export const isOverlong: typeof parts.isOverlong = parts.isOverlong

/** @deprecated Import {@link parts.isRootVouchedFor} from `leastwise/identity/parts`. */
export const isRootVouchedFor: typeof parts.isRootVouchedFor = parts.isRootVouchedFor

/** @deprecated Import {@link parts.isSerialEvicted} from `leastwise/identity/parts`. */
export const isSerialEvicted: typeof parts.isSerialEvicted = parts.isSerialEvicted

/** @deprecated Import {@link parts.isSkewed} from `leastwise/identity/parts`. */
export const isSkewed: typeof parts.isSkewed = parts.isSkewed

/** @deprecated Import {@link parts.issueIntermediate} from `leastwise/identity/parts`. */
export const issueIntermediate: typeof parts.issueIntermediate = parts.issueIntermediate

/** @deprecated Import {@link parts.issueOperatorCertificate} from `leastwise/identity/parts`. */
export const issueOperatorCertificate: typeof parts.issueOperatorCertificate = parts.issueOperatorCertificate

/** @deprecated Import {@link parts.issueSvid} from `leastwise/identity/parts`. */
export const issueSvid: typeof parts.issueSvid = parts.issueSvid

/** @deprecated Import {@link parts.issuerClock} from `leastwise/identity/parts`. */
export const issuerClock: typeof parts.issuerClock = parts.issuerClock

/** @deprecated Import {@link parts.issuersOf} from `leastwise/identity/parts`. */
export const issuersOf: typeof parts.issuersOf = parts.issuersOf

/** @deprecated Import {@link parts.issuingPartsOf} from `leastwise/identity/parts`. */
export const issuingPartsOf: typeof parts.issuingPartsOf = parts.issuingPartsOf

/** @deprecated Import {@link parts.joinBundleAt} from `leastwise/identity/parts`. */
export const joinBundleAt: typeof parts.joinBundleAt = parts.joinBundleAt

/** @deprecated Import {@link parts.joinBundlesOf} from `leastwise/identity/parts`. */
export const joinBundlesOf: typeof parts.joinBundlesOf = parts.joinBundlesOf

/** @deprecated Import {@link parts.listEvictions} from `leastwise/identity/parts`. */
export const listEvictions: typeof parts.listEvictions = parts.listEvictions

/** @deprecated Import {@link parts.listNodes} from `leastwise/identity/parts`. */
export const listNodes: typeof parts.listNodes = parts.listNodes

/** @deprecated Import {@link parts.listOperators} from `leastwise/identity/parts`. */
export const listOperators: typeof parts.listOperators = parts.listOperators

/** @deprecated Import {@link parts.listRecoveryClaims} from `leastwise/identity/parts`. */
export const listRecoveryClaims: typeof parts.listRecoveryClaims = parts.listRecoveryClaims

/** @deprecated Import {@link parts.listedIssuers} from `leastwise/identity/parts`. */
export const listedIssuers: typeof parts.listedIssuers = parts.listedIssuers

/** @deprecated Import {@link parts.localAuthority} from `leastwise/identity/parts`. */
export const localAuthority: typeof parts.localAuthority = parts.localAuthority

/** @deprecated Import {@link parts.longestLifetimeMs} from `leastwise/identity/parts`. */
export const longestLifetimeMs: typeof parts.longestLifetimeMs = parts.longestLifetimeMs

/** @deprecated Import {@link parts.managerOfIntermediate} from `leastwise/identity/parts`. */
export const managerOfIntermediate: typeof parts.managerOfIntermediate = parts.managerOfIntermediate

/** @deprecated Import {@link parts.mayRenew} from `leastwise/identity/parts`. */
export const mayRenew: typeof parts.mayRenew = parts.mayRenew

/** @deprecated Import {@link parts.measureSkew} from `leastwise/identity/parts`. */
export const measureSkew: typeof parts.measureSkew = parts.measureSkew

/** @deprecated Import {@link parts.member} from `leastwise/identity/parts`. */
export const member: typeof parts.member = parts.member

/** @deprecated Import {@link parts.membership} from `leastwise/identity/parts`. */
export const membership: typeof parts.membership = parts.membership

/** @deprecated Import {@link parts.membershipEvents} from `leastwise/identity/parts`. */
export const membershipEvents: typeof parts.membershipEvents = parts.membershipEvents

/** @deprecated Import {@link parts.nextToShorten} from `leastwise/identity/parts`. */
export const nextToShorten: typeof parts.nextToShorten = parts.nextToShorten

/** @deprecated Import {@link parts.noEvictions} from `leastwise/identity/parts`. */
export const noEvictions: typeof parts.noEvictions = parts.noEvictions

/** @deprecated Import {@link parts.nodeOf} from `leastwise/identity/parts`. */
export const nodeOf: typeof parts.nodeOf = parts.nodeOf

/** @deprecated Import {@link parts.notEvicted} from `leastwise/identity/parts`. */
export const notEvicted: typeof parts.notEvicted = parts.notEvicted

/** @deprecated Import {@link parts.observePresented} from `leastwise/identity/parts`. */
export const observePresented: typeof parts.observePresented = parts.observePresented

/** @deprecated Import {@link parts.ofEvictedManager} from `leastwise/identity/parts`. */
export const ofEvictedManager: typeof parts.ofEvictedManager = parts.ofEvictedManager

/** @deprecated Import {@link parts.openExternalAuthority} from `leastwise/identity/parts`. */
export const openExternalAuthority: typeof parts.openExternalAuthority = parts.openExternalAuthority

/** @deprecated Import {@link parts.operatorEvents} from `leastwise/identity/parts`. */
export const operatorEvents: typeof parts.operatorEvents = parts.operatorEvents

/** @deprecated Import {@link parts.operatorWithId} from `leastwise/identity/parts`. */
export const operatorWithId: typeof parts.operatorWithId = parts.operatorWithId

/** @deprecated Import {@link parts.operators} from `leastwise/identity/parts`. */
export const operators: typeof parts.operators = parts.operators

/** @deprecated Import {@link parts.overlongNodes} from `leastwise/identity/parts`. */
export const overlongNodes: typeof parts.overlongNodes = parts.overlongNodes

/** @deprecated Import {@link parts.parseCfsslUrl} from `leastwise/identity/parts`. */
export const parseCfsslUrl: typeof parts.parseCfsslUrl = parts.parseCfsslUrl

/** @deprecated Import {@link parts.parseNodeSubject} from `leastwise/identity/parts`. */
export const parseNodeSubject: typeof parts.parseNodeSubject = parts.parseNodeSubject

/** @deprecated Import {@link parts.parseOperatorSubject} from `leastwise/identity/parts`. */
export const parseOperatorSubject: typeof parts.parseOperatorSubject = parts.parseOperatorSubject

/** @deprecated Import {@link parts.parseSpiffeBundle} from `leastwise/identity/parts`. */
export const parseSpiffeBundle: typeof parts.parseSpiffeBundle = parts.parseSpiffeBundle

/** @deprecated Import {@link parts.pemInFile} from `leastwise/identity/parts`. */
export const pemInFile: typeof parts.pemInFile = parts.pemInFile

/** @deprecated Import {@link parts.planRecovery} from `leastwise/identity/parts`. */
export const planRecovery: typeof parts.planRecovery = parts.planRecovery

/** @deprecated Import {@link parts.planRotation} from `leastwise/identity/parts`. */
export const planRotation: typeof parts.planRotation = parts.planRotation

/** @deprecated Import {@link parts.proveRecovery} from `leastwise/identity/parts`. */
export const proveRecovery: typeof parts.proveRecovery = parts.proveRecovery

/** @deprecated Import {@link parts.readNodeNames} from `leastwise/identity/parts`. */
export const readNodeNames: typeof parts.readNodeNames = parts.readNodeNames

/** @deprecated Import {@link parts.recoveries} from `leastwise/identity/parts`. */
export const recoveries: typeof parts.recoveries = parts.recoveries

/** @deprecated Import {@link parts.recoveryClaimOf} from `leastwise/identity/parts`. */
export const recoveryClaimOf: typeof parts.recoveryClaimOf = parts.recoveryClaimOf

/** @deprecated Import {@link parts.recoveryEvents} from `leastwise/identity/parts`. */
export const recoveryEvents: typeof parts.recoveryEvents = parts.recoveryEvents

/** @deprecated Import {@link parts.renewals} from `leastwise/identity/parts`. */
export const renewals: typeof parts.renewals = parts.renewals

/** @deprecated Import {@link parts.retryDelay} from `leastwise/identity/parts`. */
export const retryDelay: typeof parts.retryDelay = parts.retryDelay

/** @deprecated Import {@link parts.rootIdOf} from `leastwise/identity/parts`. */
export const rootIdOf: typeof parts.rootIdOf = parts.rootIdOf

/** @deprecated Import {@link parts.rotationRootsOf} from `leastwise/identity/parts`. */
export const rotationRootsOf: typeof parts.rotationRootsOf = parts.rotationRootsOf

/** @deprecated Import {@link parts.selfIssuedBridges} from `leastwise/identity/parts`. */
export const selfIssuedBridges: typeof parts.selfIssuedBridges = parts.selfIssuedBridges

/** @deprecated Import {@link parts.signEvictionList} from `leastwise/identity/parts`. */
export const signEvictionList: typeof parts.signEvictionList = parts.signEvictionList

/** @deprecated Import {@link parts.signRecovery} from `leastwise/identity/parts`. */
export const signRecovery: typeof parts.signRecovery = parts.signRecovery

/** @deprecated Import {@link parts.spiffeIdOf} from `leastwise/identity/parts`. */
export const spiffeIdOf: typeof parts.spiffeIdOf = parts.spiffeIdOf

/** @deprecated Import {@link parts.spiffePathOf} from `leastwise/identity/parts`. */
export const spiffePathOf: typeof parts.spiffePathOf = parts.spiffePathOf

/** @deprecated Import {@link parts.stragglersOf} from `leastwise/identity/parts`. */
export const stragglersOf: typeof parts.stragglersOf = parts.stragglersOf

/** @deprecated Import {@link parts.trustBundleOf} from `leastwise/identity/parts`. */
export const trustBundleOf: typeof parts.trustBundleOf = parts.trustBundleOf

/** @deprecated Import {@link parts.trustDomainOf} from `leastwise/identity/parts`. */
export const trustDomainOf: typeof parts.trustDomainOf = parts.trustDomainOf

/** @deprecated Import {@link parts.trustedTime} from `leastwise/identity/parts`. */
export const trustedTime: typeof parts.trustedTime = parts.trustedTime

/** @deprecated Import {@link parts.underSpiffePath} from `leastwise/identity/parts`. */
export const underSpiffePath: typeof parts.underSpiffePath = parts.underSpiffePath

/** @deprecated Import {@link parts.unsignedNodes} from `leastwise/identity/parts`. */
export const unsignedNodes: typeof parts.unsignedNodes = parts.unsignedNodes

/** @deprecated Import {@link parts.verifyCrossSigned} from `leastwise/identity/parts`. */
export const verifyCrossSigned: typeof parts.verifyCrossSigned = parts.verifyCrossSigned

/** @deprecated Import {@link parts.verifyEvictionList} from `leastwise/identity/parts`. */
export const verifyEvictionList: typeof parts.verifyEvictionList = parts.verifyEvictionList

/** @deprecated Import {@link parts.verifyIssued} from `leastwise/identity/parts`. */
export const verifyIssued: typeof parts.verifyIssued = parts.verifyIssued

/** @deprecated Import {@link parts.verifyOperator} from `leastwise/identity/parts`. */
export const verifyOperator: typeof parts.verifyOperator = parts.verifyOperator

/** @deprecated Import {@link parts.verifyPath} from `leastwise/identity/parts`. */
export const verifyPath: typeof parts.verifyPath = parts.verifyPath

/** @deprecated Import {@link parts.verifyPathSync} from `leastwise/identity/parts`. */
export const verifyPathSync: typeof parts.verifyPathSync = parts.verifyPathSync

/** @deprecated Import {@link parts.verifyPeerSync} from `leastwise/identity/parts`. */
export const verifyPeerSync: typeof parts.verifyPeerSync = parts.verifyPeerSync

/** @deprecated Import {@link parts.verifyRecovery} from `leastwise/identity/parts`. */
export const verifyRecovery: typeof parts.verifyRecovery = parts.verifyRecovery

/** @deprecated Import {@link parts.verifySvid} from `leastwise/identity/parts`. */
export const verifySvid: typeof parts.verifySvid = parts.verifySvid

/** @deprecated Import {@link parts.verifySvidSync} from `leastwise/identity/parts`. */
export const verifySvidSync: typeof parts.verifySvidSync = parts.verifySvidSync

/** @deprecated Import {@link parts.verifyTrustBundleRoots} from `leastwise/identity/parts`. */
export const verifyTrustBundleRoots: typeof parts.verifyTrustBundleRoots = parts.verifyTrustBundleRoots

/** @deprecated Import {@link parts.viewOf} from `leastwise/identity/parts`. */
export const viewOf: typeof parts.viewOf = parts.viewOf

/** @deprecated Import {@link parts.withEvictionList} from `leastwise/identity/parts`. */
export const withEvictionList: typeof parts.withEvictionList = parts.withEvictionList

/** @deprecated Import {@link parts.withEvictions} from `leastwise/identity/parts`. */
export const withEvictions: typeof parts.withEvictions = parts.withEvictions

/** @deprecated Import {@link parts.withoutEnded} from `leastwise/identity/parts`. */
export const withoutEnded: typeof parts.withoutEnded = parts.withoutEnded
