// The names of `index.ts`, and the lower parts for applications that keep their own state.

export type { ExternalCaOptions } from '@leastwise/external/ca/node/connect-external-ca.ts'
export { hmacAuthenticator } from '@leastwise/external/ca/node/hmac-authenticator.ts'
export { type ClientIdentity, type HttpsPostOptions, httpsPost } from '@leastwise/external/ca/node/https-post.ts'
export {
  openPkcs11,
  type Pkcs11Options,
  type Pkcs11Token,
  type TokenAesParameters,
  type TokenKeyHandle,
  type TokenSigner,
  type TokenWrappingKey,
} from '@leastwise/external/hsm/open-pkcs11.ts'
export type { TokenKeyChoice, TokenKeyFacts, TokenKeyKind } from '@leastwise/external/hsm/token-keys.ts'
export type { TokenChoice } from '@leastwise/external/hsm/token-session.ts'
export type { PinSource } from '@leastwise/external/hsm/token-turns.ts'
export type { BatchRequest, BatchResult } from '@leastwise/external/issue-pool/batch.ts'
export { createIssuePool, type IssuePool, type IssuePoolOptions } from '@leastwise/external/issue-pool/issue-pool.ts'
export { resetsApart } from '@leastwise/mtls/http/resets-apart.ts'
export {
  type EvictionFile,
  type EvictionFileOptions,
  openEvictionFile,
} from '@leastwise/mtls/key-file/eviction-file.ts'
export type { FileFacts, Files, HeldDirectory, OpenFile, ReadFile } from '@leastwise/mtls/key-file/files.ts'
export { type KeyFile, type KeyFileOptions, openKeyFile } from '@leastwise/mtls/key-file/key-file.ts'
export type { KeyFileContent, KeyFileFacts } from '@leastwise/mtls/key-file/key-file-content.ts'
export type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
export type { ListenAddress } from '@leastwise/mtls/listen-address.ts'
export { type HotAgent, type HotAgentOptions, hotAgent } from '@leastwise/mtls/tls/clients/hot-agent.ts'
export {
  type ClosableDispatcher,
  type Connector,
  type ConnectorTarget,
  type HotConnectorOptions,
  type HotDispatcher,
  hotDispatcher,
} from '@leastwise/mtls/tls/clients/hot-dispatcher.ts'
export {
  type GrpcChannel,
  type GrpcModule,
  type HotGrpcOptions,
  hotGrpcChannel,
} from '@leastwise/mtls/tls/clients/hot-grpc.ts'
export { type HotHttp2, type HotHttp2Options, hotHttp2 } from '@leastwise/mtls/tls/clients/hot-http2.ts'
export type { UndiciModule } from '@leastwise/mtls/tls/clients/undici-agents.ts'
export {
  type Connection,
  type ConnectionRegistry,
  type ConnectionRegistryOptions,
  createConnectionRegistry,
} from '@leastwise/mtls/tls/connections/connection-registry.ts'
export type { GrpcConnector, GrpcCredentials } from '@leastwise/mtls/tls/connections/private-fields.ts'
export type { CertificatesInput, TlsIdentityInput } from '@leastwise/mtls/tls/options/given-identity.ts'
export type { DialSettings } from '@leastwise/mtls/tls/options/stock-settings.ts'
export type { AlpnProtocol, ManagerServerName, TlsIdentity } from '@leastwise/mtls/tls/options/tls-options.ts'
export { createPeerGate, type PeerGate, type PeerGateOptions } from '@leastwise/mtls/tls/peers/eviction-gate.ts'
export type { ManagerTrust } from '@leastwise/mtls/tls/peers/manager-check.ts'
export type { PeerTrust } from '@leastwise/mtls/tls/peers/peer-of.ts'
export type { DrainOptions, DrainReport } from '@leastwise/mtls/tls/renewal/drain-old-connections.ts'
export { hotTls } from '@leastwise/mtls/tls/renewal/hot-tls.ts'
export type {
  DialOptions,
  HotTls,
  HotTlsOptions,
  OwnedHotTls,
  SwappablePool,
  SwappableServer,
} from '@leastwise/mtls/tls/renewal/hot-tls-types.ts'
export {
  type GrpcCall,
  type GrpcInjector,
  type GrpcServer,
  type GrpcServerModule,
  serveGrpc,
} from '@leastwise/mtls/tls/servers/grpc-server.ts'
export { type OperatorTrust, operatorOf, operatorServerOptions } from '@leastwise/mtls/tls/servers/operator-of.ts'
export type { X509Input } from '@leastwise/protocol/given-files.ts'
export type { WebCryptoKey } from '@leastwise/server/ca/roots/prepare-root.ts'
export * from './identity-node.ts'
