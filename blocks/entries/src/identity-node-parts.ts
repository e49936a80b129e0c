// The names of `index.ts`, and the lower parts for applications that keep their own state.

export { resetsApart } from '@leastwise/base/node'
export type { WebCryptoKey } from './blocks/ca/ca-root.ts'
export type { X509Input } from './blocks/given-files.ts'
export { type EvictionFile, type EvictionFileOptions, openEvictionFile } from './disk/eviction-file.ts'
export type { FileFacts, Files, HeldDirectory, OpenFile, ReadFile } from './disk/files.ts'
export type { ExternalCaOptions } from './external/connect-external-ca.ts'
export { hmacAuthenticator } from './external/hmac-authenticator.ts'
export { type ClientIdentity, type HttpsPostOptions, httpsPost } from './external/https-post.ts'
export type { ListenAddress } from './extras/bind-guard/bind-guard.ts'
export {
  openPkcs11,
  type Pkcs11Options,
  type Pkcs11Token,
  type TokenAesParameters,
  type TokenKeyHandle,
  type TokenSigner,
  type TokenWrappingKey,
} from './extras/hsm/open-pkcs11.ts'
export type { TokenKeyChoice, TokenKeyFacts, TokenKeyKind } from './extras/hsm/token-keys.ts'
export type { TokenChoice } from './extras/hsm/token-session.ts'
export type { PinSource } from './extras/hsm/token-turns.ts'
export { type HotHttp2, type HotHttp2Options, hotHttp2 } from './extras/http2-client/hot-http2.ts'
export type { BatchRequest, BatchResult } from './extras/issue-pool/batch.ts'
export { createIssuePool, type IssuePool, type IssuePoolOptions } from './extras/issue-pool/issue-pool.ts'
export { type OperatorTrust, operatorOf, operatorServerOptions } from './extras/operators/operator-of.ts'
export * from './index.ts'
export { type KeyFile, type KeyFileOptions, openKeyFile } from './keys/key-file.ts'
export type { KeyFileContent, KeyFileFacts } from './keys/key-file-content.ts'
export type { PendingKey } from './keys/next-key.ts'
export {
  type Connection,
  type ConnectionRegistry,
  type ConnectionRegistryOptions,
  createConnectionRegistry,
} from './tls/connection-registry.ts'
export type { CertificatesInput, TlsIdentityInput } from './tls/given-identity.ts'
export {
  type GrpcCall,
  type GrpcInjector,
  type GrpcServer,
  type GrpcServerModule,
  serveGrpc,
} from './tls/grpc-server.ts'
export { type HotAgent, type HotAgentOptions, hotAgent } from './tls/hot-agent.ts'
export {
  type ClosableDispatcher,
  type Connector,
  type ConnectorTarget,
  type HotConnectorOptions,
  type HotDispatcher,
  hotDispatcher,
} from './tls/hot-dispatcher.ts'
export { type GrpcChannel, type GrpcModule, type HotGrpcOptions, hotGrpcChannel } from './tls/hot-grpc.ts'
export { hotTls } from './tls/hot-tls.ts'
export type {
  DialOptions,
  HotTls,
  HotTlsOptions,
  OwnedHotTls,
  SwappablePool,
  SwappableServer,
} from './tls/hot-tls-types.ts'
export type { DrainOptions, DrainReport } from './tls/live-connections.ts'
export type { ManagerTrust } from './tls/manager-check.ts'
export { createPeerGate, type PeerGate, type PeerGateOptions } from './tls/peer-gate.ts'
export type { PeerTrust } from './tls/peer-of.ts'
export type { GrpcConnector, GrpcCredentials } from './tls/private-fields.ts'
export type { DialSettings } from './tls/stock-settings.ts'
export type { AlpnProtocol, ManagerServerName, TlsIdentity } from './tls/tls-options.ts'
export type { UndiciModule } from './tls/undici-agents.ts'
