// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from './parts.ts'

export type { AcceptedCertificate } from './parts.ts'
export type { AddressClass } from './parts.ts'
export type { AltName } from './parts.ts'
export type { AuthorityCommand } from './parts.ts'
export type { AuthorityEvent } from './parts.ts'
export type { AuthorityRoot } from './parts.ts'
export type { AuthorityState } from './parts.ts'
export type { Availability } from './parts.ts'
export type { BridgeTrust } from './parts.ts'
export type { CertificateEviction } from './parts.ts'
export type { CertificateStatus } from './parts.ts'
export type { CfsslRequestOptions } from './parts.ts'
export type { CfsslUrl } from './parts.ts'
export type { ClockReading } from './parts.ts'
export type { ClockSkew } from './parts.ts'
export type { Crl } from './parts.ts'
export type { CrlOptions } from './parts.ts'
export type { CrossSignOptions } from './parts.ts'
export type { CrossSignedExpectation } from './parts.ts'
export type { Decider } from './parts.ts'
export type { DistinguishedName } from './parts.ts'
export type { DueOptions } from './parts.ts'
export { EVICTION_LIST_LIFE_MS } from './parts.ts'
export type { Eviction } from './parts.ts'
export type { EvictionBook } from './parts.ts'
export type { EvictionCommand } from './parts.ts'
export type { EvictionEvent } from './parts.ts'
export type { EvictionFollower } from './parts.ts'
export type { EvictionIntake } from './parts.ts'
export type { EvictionList } from './parts.ts'
export type { EvictionPublisher } from './parts.ts'
export type { EvictionPublisherOptions } from './parts.ts'
export type { EvictionReason } from './parts.ts'
export type { EvictionRecord } from './parts.ts'
export type { EvictionSet } from './parts.ts'
export type { EvictionSubject } from './parts.ts'
export type { EvictionTrust } from './parts.ts'
export type { EvictionView } from './parts.ts'
export type { Extensions } from './parts.ts'
export type { ExternalAuthority } from './parts.ts'
export type { ExternalAuthorityOptions } from './parts.ts'
export type { FederatedDomain } from './parts.ts'
export type { FederationCommand } from './parts.ts'
export type { FederationEvent } from './parts.ts'
export type { FoundedAuthority } from './parts.ts'
export type { HeldEvictions } from './parts.ts'
export type { HoldEvictionsOptions } from './parts.ts'
export type { HttpAnswer } from './parts.ts'
export type { HttpPost } from './parts.ts'
export type { HttpRequest } from './parts.ts'
export type { IdentityErrorOptions } from './parts.ts'
export type { ImportOptions } from './parts.ts'
export type { IntermediateGrant } from './parts.ts'
export type { IssuedExpectation } from './parts.ts'
export type { IssuingLoad } from './parts.ts'
export type { IssuingParts } from './parts.ts'
export type { KeyType } from './parts.ts'
export type { KeyUsage } from './parts.ts'
export type { KeyWrapper } from './parts.ts'
export type { LeafAuthorizer } from './parts.ts'
export type { ListSigner } from './parts.ts'
export type { LiveCertificate } from './parts.ts'
export type { LocalAuthorityOptions } from './parts.ts'
export { MAX_EVICTION_LIST_LIFE_MS } from './parts.ts'
export type { MemberBehind } from './parts.ts'
export type { MemberOptions } from './parts.ts'
export type { MembersBehind } from './parts.ts'
export type { Membership } from './parts.ts'
export type { MembershipCommand } from './parts.ts'
export type { MembershipEvent } from './parts.ts'
export type { NameAttribute } from './parts.ts'
export type { NameConstraints } from './parts.ts'
export type { NameSubtree } from './parts.ts'
export type { NamedDomain } from './parts.ts'
export type { NodeEviction } from './parts.ts'
export type { NodeKeyType } from './parts.ts'
export type { NodeProgress } from './parts.ts'
export type { NodeRecord } from './parts.ts'
export type { NodeSubject } from './parts.ts'
export type { NotEvictedOptions } from './parts.ts'
export type { ObserveOptions } from './parts.ts'
export type { OperatorCommand } from './parts.ts'
export type { OperatorEvent } from './parts.ts'
export type { OperatorGrant } from './parts.ts'
export type { OperatorIdentity } from './parts.ts'
export type { OperatorRecord } from './parts.ts'
export type { OperatorSubject } from './parts.ts'
export type { Operators } from './parts.ts'
export type { OverlongOptions } from './parts.ts'
export { POKE_SPACING_MS } from './parts.ts'
export type { PathRules } from './parts.ts'
export type { PemFileKind } from './parts.ts'
export type { PlanOptions } from './parts.ts'
export type { PlanRecoveryOptions } from './parts.ts'
export type { Poke } from './parts.ts'
export type { ProveRecoveryOptions } from './parts.ts'
export type { ProvenRecovery } from './parts.ts'
export type { Recoveries } from './parts.ts'
export type { RecoveryChallenges } from './parts.ts'
export type { RecoveryClaim } from './parts.ts'
export type { RecoveryCommand } from './parts.ts'
export type { RecoveryEvent } from './parts.ts'
export type { RecoveryPlan } from './parts.ts'
export type { RecoveryRequest } from './parts.ts'
export type { RecoveryStatement } from './parts.ts'
export type { RenewalOptions } from './parts.ts'
export type { RenewalState } from './parts.ts'
export type { RequestAuthenticator } from './parts.ts'
export type { RetryOptions } from './parts.ts'
export type { Revocation } from './parts.ts'
export type { RootBridge } from './parts.ts'
export type { RootObservation } from './parts.ts'
export type { RosterOptions } from './parts.ts'
export type { Rotation } from './parts.ts'
export type { RotationBlocker } from './parts.ts'
export type { RotationBlockerCode } from './parts.ts'
export type { RotationCommand } from './parts.ts'
export type { RotationEvent } from './parts.ts'
export type { RotationMember } from './parts.ts'
export type { RotationMembers } from './parts.ts'
export type { RotationPhase } from './parts.ts'
export type { RotationPlan } from './parts.ts'
export type { RotationPolicy } from './parts.ts'
export type { RotationRoster } from './parts.ts'
export type { RotationTarget } from './parts.ts'
export type { Schedule } from './parts.ts'
export type { ScheduleOptions } from './parts.ts'
export type { ShorteningOptions } from './parts.ts'
export type { ShownCertificate } from './parts.ts'
export type { SignatureAlgorithm } from './parts.ts'
export type { SigningAuthority } from './parts.ts'
export type { SigningOptions } from './parts.ts'
export type { SkewSample } from './parts.ts'
export type { SpiffeAuthorizer } from './parts.ts'
export type { SpiffeBundle } from './parts.ts'
export type { SpiffeId } from './parts.ts'
export type { SpiffePeer } from './parts.ts'
export type { Straggler } from './parts.ts'
export type { StragglerPolicy } from './parts.ts'
export type { StragglerReason } from './parts.ts'
export type { SubtleSigning } from './parts.ts'
export type { SubtleSigningAlgorithm } from './parts.ts'
export type { SvidGrant } from './parts.ts'
export type { SvidIdentity } from './parts.ts'
export type { SyncSignatureVerifier } from './parts.ts'
export type { SyncVerifyPathOptions } from './parts.ts'
export type { SyncVerifyPeerOptions } from './parts.ts'
export type { SyncVerifySvidOptions } from './parts.ts'
export type { Trigger } from './parts.ts'
export type { TrustBundle } from './parts.ts'
export type { TrustDomainRoots } from './parts.ts'
export type { Validity } from './parts.ts'
export type { VerificationKey } from './parts.ts'
export type { VerifiedPath } from './parts.ts'
export type { VerifyEvictionListOptions } from './parts.ts'
export type { VerifyOperatorOptions } from './parts.ts'
export type { VerifyPathOptions } from './parts.ts'
export type { VerifySvidOptions } from './parts.ts'
export type { WebCryptoSignerParts } from './parts.ts'
export type { Zone } from './parts.ts'
export { authorityLife } from './parts.ts'
export { createPoke } from './parts.ts'

/** @deprecated Import it from `leastwise/identity/parts`. */
export const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2'

/** @deprecated Import it from `leastwise/identity/parts`. */
export const CROSS_SIGNED_LIFETIME_MS: typeof parts.CROSS_SIGNED_LIFETIME_MS = parts.CROSS_SIGNED_LIFETIME_MS

/** @deprecated Import it from `leastwise/identity/parts`. */
export const DEFAULT_BATCH_SIZE = 100

/** @deprecated Import it from `leastwise/identity/parts`. */
export const DEFAULT_BATCH_SPACING_MS = 1000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const DEFAULT_INTERMEDIATE_LIFETIME_MS: typeof parts.DEFAULT_INTERMEDIATE_LIFETIME_MS = parts.DEFAULT_INTERMEDIATE_LIFETIME_MS

/** @deprecated Import it from `leastwise/identity/parts`. */
export const DEFAULT_OPERATOR_LIFETIME_MS: typeof parts.DEFAULT_OPERATOR_LIFETIME_MS = parts.DEFAULT_OPERATOR_LIFETIME_MS

/** @deprecated Import it from `leastwise/identity/parts`. */
export const DEFAULT_RECOVERY_GRACE_MS = 604_800_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const DEFAULT_ROTATION_POLICY: typeof parts.DEFAULT_ROTATION_POLICY = parts.DEFAULT_ROTATION_POLICY

/** @deprecated Import it from `leastwise/identity/parts`. */
export const DEFAULT_SHORTENING_WINDOW = 50

/** @deprecated Import it from `leastwise/identity/parts`. */
export const EVICTION_BEAT_MS = 300_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const EVICTION_LIST_LIFETIME_MS = 86_400_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const EVICTION_MARGIN_MS = 604_800_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const EXTERNAL_CA_DEADLINE_MS = 5_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const ISSUED_TOLERANCE_MS = 60_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const JOIN_BUNDLE_TURN_MS = 3_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_BACKDATE_MS: typeof parts.MAX_BACKDATE_MS = parts.MAX_BACKDATE_MS

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_CERTIFICATE_BYTES: typeof parts.MAX_CERTIFICATE_BYTES = parts.MAX_CERTIFICATE_BYTES

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_CFSSL_ANSWER_BYTES: typeof parts.MAX_CFSSL_ANSWER_BYTES = parts.MAX_CFSSL_ANSWER_BYTES

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_CHAIN_CERTIFICATES = 3

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_CRL_ENTRIES = 250_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_CSR_BYTES: typeof parts.MAX_CSR_BYTES = parts.MAX_CSR_BYTES

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_EVICTIONS: typeof parts.MAX_EVICTIONS = parts.MAX_EVICTIONS

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_EVICTION_LIST_BYTES: typeof parts.MAX_EVICTION_LIST_BYTES = parts.MAX_EVICTION_LIST_BYTES

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_EVICTION_LIST_LIFETIME_MS = 604_800_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_EVICTION_VIEW_BYTES: typeof parts.MAX_EVICTION_VIEW_BYTES = parts.MAX_EVICTION_VIEW_BYTES

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_FEDERATED_DOMAINS = 256

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_INTERMEDIATE_LIFETIME_MS: typeof parts.MAX_INTERMEDIATE_LIFETIME_MS = parts.MAX_INTERMEDIATE_LIFETIME_MS

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_INTERMEDIATE_ZONES = 16

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_LIVE_CERTIFICATES = 16

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_NODES = 65_536

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_OPERATORS = 1024

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_OPERATOR_LIFETIME_MS: typeof parts.MAX_OPERATOR_LIFETIME_MS = parts.MAX_OPERATOR_LIFETIME_MS

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_OPERATOR_NAME_LENGTH = 128

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_REASON_LENGTH = 256

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_RECOVERY_GRACE_MS: typeof parts.MAX_RECOVERY_GRACE_MS = parts.MAX_RECOVERY_GRACE_MS

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_SCHEDULED: typeof parts.MAX_SCHEDULED = parts.MAX_SCHEDULED

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_SCHEDULE_SLEEP_MS = 60_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_SLEEP_MS = 3_600_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_SPIFFE_BUNDLE_BYTES: typeof parts.MAX_SPIFFE_BUNDLE_BYTES = parts.MAX_SPIFFE_BUNDLE_BYTES

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_SPIFFE_BUNDLE_ROOTS = 128

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_SPIFFE_ID_BYTES = 2048

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_TRUST_BUNDLE_BYTES: typeof parts.MAX_TRUST_BUNDLE_BYTES = parts.MAX_TRUST_BUNDLE_BYTES

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_TRUST_BUNDLE_ROOTS = 16

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_TRUST_DOMAIN_BYTES = 255

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MAX_URL_LENGTH = 1024

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MIN_LIFETIME_MS: typeof parts.MIN_LIFETIME_MS = parts.MIN_LIFETIME_MS

/** @deprecated Import it from `leastwise/identity/parts`. */
export const MIN_RENEWAL_SPACING_MS = 1000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const OPERATOR_PROFILE: typeof parts.OPERATOR_PROFILE = parts.OPERATOR_PROFILE

/** @deprecated Import it from `leastwise/identity/parts`. */
export const OPERATOR_UNIT = 'leastwise-operator'

/** @deprecated Import it from `leastwise/identity/parts`. */
export const RECOVERY_APPROVAL_MS = 86_400_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const RECOVERY_CHALLENGE_BYTES = 40

/** @deprecated Import it from `leastwise/identity/parts`. */
export const RECOVERY_CHALLENGE_TTL_MS = 60_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const RENEWAL_BASE_MS = 5000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const RENEWAL_CAP_MS = 3_600_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'

/** @deprecated Import it from `leastwise/identity/parts`. */
export const SKEW_TOLERANCE_MS = 300_000

/** @deprecated Import it from `leastwise/identity/parts`. */
export const activeOperator: typeof parts.activeOperator = parts.activeOperator

/** @deprecated Import it from `leastwise/identity/parts`. */
export const allOf: typeof parts.allOf = parts.allOf

export {
  /** @deprecated Import it from `leastwise/identity/parts`. */
  allowManagerIssuing,
} from './parts.ts'

export {
  /** @deprecated Import it from `leastwise/identity/parts`. */
  allowShortLifetime,
} from './parts.ts'

/** @deprecated Import it from `leastwise/identity/parts`. */
export const allowSpiffeIds: typeof parts.allowSpiffeIds = parts.allowSpiffeIds

/** @deprecated Import it from `leastwise/identity/parts`. */
export const authorityEvents: typeof parts.authorityEvents = parts.authorityEvents

/** @deprecated Import it from `leastwise/identity/parts`. */
export const certainSkewMs: typeof parts.certainSkewMs = parts.certainSkewMs

/** @deprecated Import it from `leastwise/identity/parts`. */
export const changedNodes: typeof parts.changedNodes = parts.changedNodes

/** @deprecated Import it from `leastwise/identity/parts`. */
export const classifyAddress: typeof parts.classifyAddress = parts.classifyAddress

/** @deprecated Import it from `leastwise/identity/parts`. */
export const clusterAuthority: typeof parts.clusterAuthority = parts.clusterAuthority

/** @deprecated Import it from `leastwise/identity/parts`. */
export const comesFromRoots: typeof parts.comesFromRoots = parts.comesFromRoots

/** @deprecated Import it from `leastwise/identity/parts`. */
export const countBehind: typeof parts.countBehind = parts.countBehind

/** @deprecated Import it from `leastwise/identity/parts`. */
export const createCrl: typeof parts.createCrl = parts.createCrl

/** @deprecated Import it from `leastwise/identity/parts`. */
export const createEvictionPublisher: typeof parts.createEvictionPublisher = parts.createEvictionPublisher

/** @deprecated Import it from `leastwise/identity/parts`. */
export const createRecoveryChallenges: typeof parts.createRecoveryChallenges = parts.createRecoveryChallenges

/** @deprecated Import it from `leastwise/identity/parts`. */
export const createRotationRoster: typeof parts.createRotationRoster = parts.createRotationRoster

/** @deprecated Import it from `leastwise/identity/parts`. */
export const createSchedule: typeof parts.createSchedule = parts.createSchedule

/** @deprecated Import it from `leastwise/identity/parts`. */
export const createTrigger: typeof parts.createTrigger = parts.createTrigger

/** @deprecated Import it from `leastwise/identity/parts`. */
export const crossSignRoot: typeof parts.crossSignRoot = parts.crossSignRoot

/** @deprecated Import it from `leastwise/identity/parts`. */
export const decodeCfsslAnswer: typeof parts.decodeCfsslAnswer = parts.decodeCfsslAnswer

/** @deprecated Import it from `leastwise/identity/parts`. */
export const decodeEvictionView: typeof parts.decodeEvictionView = parts.decodeEvictionView

/** @deprecated Import it from `leastwise/identity/parts`. */
export const dueRenewals: typeof parts.dueRenewals = parts.dueRenewals

/** @deprecated Import it from `leastwise/identity/parts`. */
export const emptyEvictionSet: typeof parts.emptyEvictionSet = parts.emptyEvictionSet

/** @deprecated Import it from `leastwise/identity/parts`. */
export const encodeAuthenticatedRequest: typeof parts.encodeAuthenticatedRequest = parts.encodeAuthenticatedRequest

/** @deprecated Import it from `leastwise/identity/parts`. */
export const encodeCfsslRequest: typeof parts.encodeCfsslRequest = parts.encodeCfsslRequest

/** @deprecated Import it from `leastwise/identity/parts`. */
export const encodeCrossSignRequest: typeof parts.encodeCrossSignRequest = parts.encodeCrossSignRequest

/** @deprecated Import it from `leastwise/identity/parts`. */
export const encodeEcdsaSignature: typeof parts.encodeEcdsaSignature = parts.encodeEcdsaSignature

/** @deprecated Import it from `leastwise/identity/parts`. */
export const encodeEvictionView: typeof parts.encodeEvictionView = parts.encodeEvictionView

/** @deprecated Import it from `leastwise/identity/parts`. */
export const evictionBook: typeof parts.evictionBook = parts.evictionBook

/** @deprecated Import it from `leastwise/identity/parts`. */
export const evictionBookEvents: typeof parts.evictionBookEvents = parts.evictionBookEvents

/** @deprecated Import it from `leastwise/identity/parts`. */
export const evictionFromOperator: typeof parts.evictionFromOperator = parts.evictionFromOperator

/** @deprecated Import it from `leastwise/identity/parts`. */
export const evictionHitting: typeof parts.evictionHitting = parts.evictionHitting

/** @deprecated Import it from `leastwise/identity/parts`. */
export const evictionOf: typeof parts.evictionOf = parts.evictionOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const evictionsDue: typeof parts.evictionsDue = parts.evictionsDue

/** @deprecated Import it from `leastwise/identity/parts`. */
export const evictionsFrom: typeof parts.evictionsFrom = parts.evictionsFrom

/** @deprecated Import it from `leastwise/identity/parts`. */
export const evictionsIn: typeof parts.evictionsIn = parts.evictionsIn

/** @deprecated Import it from `leastwise/identity/parts`. */
export const evictionsSince: typeof parts.evictionsSince = parts.evictionsSince

/** @deprecated Import it from `leastwise/identity/parts`. */
export const federationEvents: typeof parts.federationEvents = parts.federationEvents

/** @deprecated Import it from `leastwise/identity/parts`. */
export const findEviction: typeof parts.findEviction = parts.findEviction

/** @deprecated Import it from `leastwise/identity/parts`. */
export const formatSpiffeBundle: typeof parts.formatSpiffeBundle = parts.formatSpiffeBundle

/** @deprecated Import it from `leastwise/identity/parts`. */
export const holdEvictions: typeof parts.holdEvictions = parts.holdEvictions

/** @deprecated Import it from `leastwise/identity/parts`. */
export const importAuthority: typeof parts.importAuthority = parts.importAuthority

/** @deprecated Import it from `leastwise/identity/parts`. */
export const inCluster: typeof parts.inCluster = parts.inCluster

/** @deprecated Import it from `leastwise/identity/parts`. */
export const isClosedAddress: typeof parts.isClosedAddress = parts.isClosedAddress

/** @deprecated Import it from `leastwise/identity/parts`. */
export const isEvicted: typeof parts.isEvicted = parts.isEvicted

/** @deprecated Import it from `leastwise/identity/parts`. */
export const isNodeEvicted: typeof parts.isNodeEvicted = parts.isNodeEvicted

/** @deprecated Import it from `leastwise/identity/parts`. */
export const isOverlong: typeof parts.isOverlong = parts.isOverlong

/** @deprecated Import it from `leastwise/identity/parts`. */
export const isRootVouchedFor: typeof parts.isRootVouchedFor = parts.isRootVouchedFor

/** @deprecated Import it from `leastwise/identity/parts`. */
export const isSerialEvicted: typeof parts.isSerialEvicted = parts.isSerialEvicted

/** @deprecated Import it from `leastwise/identity/parts`. */
export const isSkewed: typeof parts.isSkewed = parts.isSkewed

/** @deprecated Import it from `leastwise/identity/parts`. */
export const issueIntermediate: typeof parts.issueIntermediate = parts.issueIntermediate

/** @deprecated Import it from `leastwise/identity/parts`. */
export const issueOperatorCertificate: typeof parts.issueOperatorCertificate = parts.issueOperatorCertificate

/** @deprecated Import it from `leastwise/identity/parts`. */
export const issueSvid: typeof parts.issueSvid = parts.issueSvid

/** @deprecated Import it from `leastwise/identity/parts`. */
export const issuerClock: typeof parts.issuerClock = parts.issuerClock

/** @deprecated Import it from `leastwise/identity/parts`. */
export const issuersOf: typeof parts.issuersOf = parts.issuersOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const issuingPartsOf: typeof parts.issuingPartsOf = parts.issuingPartsOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const joinBundleAt: typeof parts.joinBundleAt = parts.joinBundleAt

/** @deprecated Import it from `leastwise/identity/parts`. */
export const joinBundlesOf: typeof parts.joinBundlesOf = parts.joinBundlesOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const listEvictions: typeof parts.listEvictions = parts.listEvictions

/** @deprecated Import it from `leastwise/identity/parts`. */
export const listNodes: typeof parts.listNodes = parts.listNodes

/** @deprecated Import it from `leastwise/identity/parts`. */
export const listOperators: typeof parts.listOperators = parts.listOperators

/** @deprecated Import it from `leastwise/identity/parts`. */
export const listRecoveryClaims: typeof parts.listRecoveryClaims = parts.listRecoveryClaims

/** @deprecated Import it from `leastwise/identity/parts`. */
export const listedIssuers: typeof parts.listedIssuers = parts.listedIssuers

/** @deprecated Import it from `leastwise/identity/parts`. */
export const localAuthority: typeof parts.localAuthority = parts.localAuthority

/** @deprecated Import it from `leastwise/identity/parts`. */
export const longestLifetimeMs: typeof parts.longestLifetimeMs = parts.longestLifetimeMs

/** @deprecated Import it from `leastwise/identity/parts`. */
export const managerOfIntermediate: typeof parts.managerOfIntermediate = parts.managerOfIntermediate

/** @deprecated Import it from `leastwise/identity/parts`. */
export const mayRenew: typeof parts.mayRenew = parts.mayRenew

/** @deprecated Import it from `leastwise/identity/parts`. */
export const measureSkew: typeof parts.measureSkew = parts.measureSkew

/** @deprecated Import it from `leastwise/identity/parts`. */
export const member: typeof parts.member = parts.member

/** @deprecated Import it from `leastwise/identity/parts`. */
export const membership: typeof parts.membership = parts.membership

/** @deprecated Import it from `leastwise/identity/parts`. */
export const membershipEvents: typeof parts.membershipEvents = parts.membershipEvents

/** @deprecated Import it from `leastwise/identity/parts`. */
export const nextToShorten: typeof parts.nextToShorten = parts.nextToShorten

/** @deprecated Import it from `leastwise/identity/parts`. */
export const noEvictions: typeof parts.noEvictions = parts.noEvictions

/** @deprecated Import it from `leastwise/identity/parts`. */
export const nodeOf: typeof parts.nodeOf = parts.nodeOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const notEvicted: typeof parts.notEvicted = parts.notEvicted

/** @deprecated Import it from `leastwise/identity/parts`. */
export const observePresented: typeof parts.observePresented = parts.observePresented

/** @deprecated Import it from `leastwise/identity/parts`. */
export const ofEvictedManager: typeof parts.ofEvictedManager = parts.ofEvictedManager

/** @deprecated Import it from `leastwise/identity/parts`. */
export const openExternalAuthority: typeof parts.openExternalAuthority = parts.openExternalAuthority

/** @deprecated Import it from `leastwise/identity/parts`. */
export const operatorEvents: typeof parts.operatorEvents = parts.operatorEvents

/** @deprecated Import it from `leastwise/identity/parts`. */
export const operatorWithId: typeof parts.operatorWithId = parts.operatorWithId

/** @deprecated Import it from `leastwise/identity/parts`. */
export const operators: typeof parts.operators = parts.operators

/** @deprecated Import it from `leastwise/identity/parts`. */
export const overlongNodes: typeof parts.overlongNodes = parts.overlongNodes

/** @deprecated Import it from `leastwise/identity/parts`. */
export const parseCertificate: typeof parts.parseCertificate = parts.parseCertificate

/** @deprecated Import it from `leastwise/identity/parts`. */
export const parseCfsslUrl: typeof parts.parseCfsslUrl = parts.parseCfsslUrl

/** @deprecated Import it from `leastwise/identity/parts`. */
export const parseNodeSubject: typeof parts.parseNodeSubject = parts.parseNodeSubject

/** @deprecated Import it from `leastwise/identity/parts`. */
export const parseOperatorSubject: typeof parts.parseOperatorSubject = parts.parseOperatorSubject

/** @deprecated Import it from `leastwise/identity/parts`. */
export const parseSpiffeBundle: typeof parts.parseSpiffeBundle = parts.parseSpiffeBundle

/** @deprecated Import it from `leastwise/identity/parts`. */
export const parseSpiffeId: typeof parts.parseSpiffeId = parts.parseSpiffeId

/** @deprecated Import it from `leastwise/identity/parts`. */
export const parseTrustBundle: typeof parts.parseTrustBundle = parts.parseTrustBundle

/** @deprecated Import it from `leastwise/identity/parts`. */
export const parseZone: typeof parts.parseZone = parts.parseZone

/** @deprecated Import it from `leastwise/identity/parts`. */
export const pemInFile: typeof parts.pemInFile = parts.pemInFile

/** @deprecated Import it from `leastwise/identity/parts`. */
export const planRecovery: typeof parts.planRecovery = parts.planRecovery

/** @deprecated Import it from `leastwise/identity/parts`. */
export const planRotation: typeof parts.planRotation = parts.planRotation

/** @deprecated Import it from `leastwise/identity/parts`. */
export const proveRecovery: typeof parts.proveRecovery = parts.proveRecovery

/** @deprecated Import it from `leastwise/identity/parts`. */
export const readNodeNames: typeof parts.readNodeNames = parts.readNodeNames

/** @deprecated Import it from `leastwise/identity/parts`. */
export const recoveries: typeof parts.recoveries = parts.recoveries

/** @deprecated Import it from `leastwise/identity/parts`. */
export const recoveryClaimOf: typeof parts.recoveryClaimOf = parts.recoveryClaimOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const recoveryEvents: typeof parts.recoveryEvents = parts.recoveryEvents

/** @deprecated Import it from `leastwise/identity/parts`. */
export const renewalDelay: typeof parts.renewalDelay = parts.renewalDelay

/** @deprecated Import it from `leastwise/identity/parts`. */
export const renewals: typeof parts.renewals = parts.renewals

/** @deprecated Import it from `leastwise/identity/parts`. */
export const retryDelay: typeof parts.retryDelay = parts.retryDelay

/** @deprecated Import it from `leastwise/identity/parts`. */
export const rootIdOf: typeof parts.rootIdOf = parts.rootIdOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const rotationRootsOf: typeof parts.rotationRootsOf = parts.rotationRootsOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const selfIssuedBridges: typeof parts.selfIssuedBridges = parts.selfIssuedBridges

/** @deprecated Import it from `leastwise/identity/parts`. */
export const signEvictionList: typeof parts.signEvictionList = parts.signEvictionList

/** @deprecated Import it from `leastwise/identity/parts`. */
export const signRecovery: typeof parts.signRecovery = parts.signRecovery

/** @deprecated Import it from `leastwise/identity/parts`. */
export const spiffeIdOf: typeof parts.spiffeIdOf = parts.spiffeIdOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const spiffePathOf: typeof parts.spiffePathOf = parts.spiffePathOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const stragglersOf: typeof parts.stragglersOf = parts.stragglersOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const trustBundleOf: typeof parts.trustBundleOf = parts.trustBundleOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const trustDomainOf: typeof parts.trustDomainOf = parts.trustDomainOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const trustedTime: typeof parts.trustedTime = parts.trustedTime

/** @deprecated Import it from `leastwise/identity/parts`. */
export const underSpiffePath: typeof parts.underSpiffePath = parts.underSpiffePath

/** @deprecated Import it from `leastwise/identity/parts`. */
export const unsignedNodes: typeof parts.unsignedNodes = parts.unsignedNodes

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifyCrossSigned: typeof parts.verifyCrossSigned = parts.verifyCrossSigned

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifyEvictionList: typeof parts.verifyEvictionList = parts.verifyEvictionList

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifyIssued: typeof parts.verifyIssued = parts.verifyIssued

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifyOperator: typeof parts.verifyOperator = parts.verifyOperator

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifyPath: typeof parts.verifyPath = parts.verifyPath

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifyPathSync: typeof parts.verifyPathSync = parts.verifyPathSync

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifyPeerSync: typeof parts.verifyPeerSync = parts.verifyPeerSync

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifyRecovery: typeof parts.verifyRecovery = parts.verifyRecovery

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifySvid: typeof parts.verifySvid = parts.verifySvid

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifySvidSync: typeof parts.verifySvidSync = parts.verifySvidSync

/** @deprecated Import it from `leastwise/identity/parts`. */
export const verifyTrustBundleRoots: typeof parts.verifyTrustBundleRoots = parts.verifyTrustBundleRoots

/** @deprecated Import it from `leastwise/identity/parts`. */
export const viewOf: typeof parts.viewOf = parts.viewOf

/** @deprecated Import it from `leastwise/identity/parts`. */
export const withEvictionList: typeof parts.withEvictionList = parts.withEvictionList

/** @deprecated Import it from `leastwise/identity/parts`. */
export const withEvictions: typeof parts.withEvictions = parts.withEvictions

/** @deprecated Import it from `leastwise/identity/parts`. */
export const withoutEnded: typeof parts.withoutEnded = parts.withoutEnded
