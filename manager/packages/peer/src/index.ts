export { duplicatedPeerError } from './duplicated-peer.ts'
export { createRuleJoin, type RuleJoinOptions, validateRuleJoinOptions } from './joining/jwt-source.ts'
export { readIdentityStanding, type StandingAnswer } from './joining/read-standing.ts'
export {
  createJoinTokenWithZeroSecret,
  type IdentityStanding,
  JOIN_RULE_NAME_PATTERN,
  joinAudienceOf,
  jwtOwnerOf,
  listAudienceForms,
  MAX_JOIN_JWT_BYTES,
  podUidOf,
  quoteClaim,
  readClaim,
  readUnverifiedClaims,
  rootDigestOfToken,
} from './joining/rule-join.ts'
export { checkUnusedJoinToken } from './joining/unused-token.ts'
export { type LastUseRecord, openLastUseFile } from './proofs/last-use-file.ts'
export type { HeldTicket, SignerClock } from './proofs/proof-dating.ts'
export { createProofSigner, EMPTY_CONTENT_DIGEST, PROOF_HEADER } from './proofs/proof-format.ts'
export { MAX_UPLOAD_AGE_MS } from './proofs/proof-freshness.ts'
export type { NodeHttp, PeerOfOptions, RequestPeer, RequestVerifier } from './proofs/proof-types.ts'
export { HTTP_METHOD_PATTERN, parseHttpUrl, parseOrigins, parseRequestUrl } from './proofs/proof-url.ts'
export { createSigningHttpClient } from './proofs/proving-client.ts'
export { createRequestVerifier, type InternalRequestVerifier } from './proofs/request-verifier.ts'
export { isTimeTicket } from './proofs/time-tickets.ts'
export { createGetterDefiner } from './shared-getter.ts'
export {
  type ChallengeAnswer,
  type CheckedSocket,
  challengeUrlOf,
  checkSocket,
  type EventSocket,
  IDENTIFY_EVENT,
  onOwnEvent,
  PROVE_EVENT,
} from './sockets/event-socket.ts'
export { carryStreams } from './sockets/socket-streams.ts'
export { serveIdentityEndpoint } from './tls/service.ts'
export {
  type CreateConnectionVerifier,
  type CurrentTrustProvider,
  createConnectionTrustCheck,
  type Peer,
} from './tls/service-connections.ts'
export { createServiceTls, type InternalServiceTls } from './tls/service-tls.ts'
export type { Admission, Callee, Refusal, ServiceTls } from './tls/service-types.ts'
export type { ManagerMetadataSourceOptions } from './trust/manager-source.ts'
export { createTrustRefreshTracker, type TrustRefreshTracker } from './trust/refresh-report.ts'
export { createSignedManagerCheck, restrictLinksToSignedManagers } from './trust/signed-managers.ts'
export { formatSecretReference, formatSigningFlags } from './trust/signing-flags.ts'
export { type MetadataVerifiedMarker, openMetadataVerifiedMarker } from './trust/trust-mark.ts'
