export { memoryStore, resetsApart, type Store, systemClock, systemDigest, systemRandom } from '@leastwise/base/node'
export type { CaRootOptions, WebCryptoKey } from '../blocks/ca/ca-root.ts'
export type { Ca, CaGrant, CaNode, CaOptions } from '../blocks/ca/ca-types.ts'
export type { X509Input } from '../blocks/given-files.ts'
export type { IdentityClients } from '../blocks/identity/identity-clients.ts'
export type {
  CaIdentityOptions,
  Identity,
  IdentityOptions,
  IdentityRequestOptions,
  JoiningIdentityOptions,
  RequestCertificate,
} from '../blocks/identity/identity-types.ts'
export { openCa } from '../blocks/open-ca.ts'
export { openIdentity } from '../blocks/open-identity.ts'
export type { EvictionFile, EvictionFileOptions } from './disk/eviction-file.ts'
export { openEvictionFile } from './disk/eviction-file.ts'
export type { FileFacts, Files, HeldDirectory, OpenFile, ReadFile } from './disk/files.ts'
export { systemFiles } from './disk/files.ts'
export { connectExternalCa, type ExternalCaOptions } from './external/connect-external-ca.ts'
export { hmacAuthenticator, MIN_HMAC_KEY_BYTES } from './external/hmac-authenticator.ts'
export type { ClientIdentity, HttpsPostOptions } from './external/https-post.ts'
export { httpsPost } from './external/https-post.ts'
export type { ListenAddress } from './extras/bind-guard/bind-guard.ts'
export {
  dangerouslyExposeManagerToTheInternet,
  guardAddress,
  guardedListen,
  isExposedConnection,
} from './extras/bind-guard/bind-guard.ts'
export type {
  Pkcs11Options,
  Pkcs11Token,
  TokenAesParameters,
  TokenKeyHandle,
  TokenSigner,
  TokenWrappingKey,
} from './extras/hsm/open-pkcs11.ts'
export { openPkcs11 } from './extras/hsm/open-pkcs11.ts'
export type { TokenKeyChoice, TokenKeyFacts, TokenKeyKind } from './extras/hsm/token-keys.ts'
export type { TokenChoice } from './extras/hsm/token-session.ts'
export type { PinSource } from './extras/hsm/token-turns.ts'
export type { BatchRequest, BatchResult } from './extras/issue-pool/batch.ts'
export type { IssuePool, IssuePoolOptions } from './extras/issue-pool/issue-pool.ts'
export { createIssuePool, DEFAULT_MAX_QUEUED, MAX_ISSUE_WORKERS } from './extras/issue-pool/issue-pool.ts'
export type { OperatorTrust } from './extras/operators/operator-of.ts'
export { operatorOf, operatorServerOptions } from './extras/operators/operator-of.ts'
export type { LearnBridgesOptions } from './extras/phased-rotation/learn-bridges.ts'
export { learnBridges } from './extras/phased-rotation/learn-bridges.ts'
export { observePeer } from './extras/phased-rotation/observe-peer.ts'
export type { SvidTrust } from './extras/spiffe/svid-of.ts'
export { svidOf } from './extras/spiffe/svid-of.ts'
export type { KeyFile, KeyFileOptions } from './keys/key-file.ts'
export { clearWrapper, openKeyFile } from './keys/key-file.ts'
export type { KeyFileContent, KeyFileFacts } from './keys/key-file-content.ts'
export { CLEAR_WRAPPER_ID, MAX_COMPANIONS, MAX_KEY_FILE_BYTES } from './keys/key-file-content.ts'
export { createPendingKey, type PendingKey } from './keys/next-key.ts'
export { createRenewer, type NextKey, type Renewer, type RenewerOptions } from './keys/renewer.ts'
export type { LocalSigner } from './keys/signer.ts'
export { createNodeKey, exportPrivateKey, openSigner, systemVerifier } from './keys/signer.ts'
export type { Connection, ConnectionRegistry, ConnectionRegistryOptions } from './tls/connection-registry.ts'
export { createConnectionRegistry } from './tls/connection-registry.ts'
export type { DecisionCache, DecisionCacheOptions } from './tls/decision-cache.ts'
export { createDecisionCache } from './tls/decision-cache.ts'
export type { GrpcCall, GrpcInjector, GrpcServer, GrpcServerModule } from './tls/grpc-server.ts'
export { createGrpcServer, serveGrpc, socketOfGrpcCall } from './tls/grpc-server.ts'
export type { HotAgent, HotAgentOptions } from './tls/hot-agent.ts'
export { hotAgent } from './tls/hot-agent.ts'
export type {
  ClosableDispatcher,
  Connector,
  ConnectorTarget,
  HotConnectorOptions,
  HotDispatcher,
} from './tls/hot-dispatcher.ts'
export { hotConnector, hotDispatcher } from './tls/hot-dispatcher.ts'
export type {
  GrpcChannel,
  GrpcModule,
  HotGrpcOptions,
} from './tls/hot-grpc.ts'
export { hotGrpcChannel } from './tls/hot-grpc.ts'
export type { HotHttp2, HotHttp2Options } from './tls/hot-http2.ts'
export { hotHttp2 } from './tls/hot-http2.ts'
export { hotTls } from './tls/hot-tls.ts'
export type {
  Dialer,
  DialOptions,
  HotTls,
  HotTlsOptions,
  OwnedHotTls,
  SwappablePool,
  SwappableServer,
} from './tls/hot-tls-types.ts'
export type { DrainOptions, DrainReport } from './tls/live-connections.ts'
export type { ManagerTrust } from './tls/manager-check.ts'
export type { PeerGate, PeerGateOptions } from './tls/peer-gate.ts'
export { createPeerGate } from './tls/peer-gate.ts'
export type { PeerTrust } from './tls/peer-of.ts'
export { peerOf, provenChainOf } from './tls/peer-of.ts'
export type { GrpcConnector, GrpcCredentials } from './tls/private-fields.ts'
export { secureWithin } from './tls/secure-within.ts'
export type { DialSettings } from './tls/stock-settings.ts'
export { contextSettingsOf } from './tls/stock-settings.ts'
export type { AlpnProtocol, ManagerServerName, TlsIdentity } from './tls/tls-options.ts'
export {
  anonymousContextOptions,
  clientContextOptions,
  patientConnect,
  secureContextOptions,
  serverContextOptions,
} from './tls/tls-options.ts'
export type { DispatcherOptions, UndiciAgents, UndiciModule } from './tls/undici-agents.ts'
export { createUndiciAgents } from './tls/undici-agents.ts'
