// The signatures of earlier releases. `tools/release/released-signatures.mjs` adds them to the published declarations.

import type { Certificate } from '../certificate/certificate.ts'
import type { Validity } from '../certificate/validity.ts'
import type { Authority, AuthorityParts } from '../issuing/authority.ts'
import type { Grant } from '../issuing/grant.ts'
import type { IssueOptions } from '../issuing/issue-arguments.ts'
import type { SelfSignedRootOptions } from '../issuing/self-signed-root.ts'
import type { SignatureVerifier, Signer } from '../ports.ts'
import type { Csr } from '../request/csr.ts'
import type { TrustBundle } from '../verifying/trust-bundle.ts'
import type { PeerIdentity, VerifyPeerOptions } from '../verifying/verify.ts'

export declare function openAuthority(
  parts: AuthorityParts,
  options: { readonly verifier: SignatureVerifier },
): Promise<Authority>

export declare function issueCertificate(
  authority: Authority,
  csr: Csr,
  grant: Grant,
  options: IssueOptions,
): Promise<Certificate>

export declare function selfSignedRoot(signer: Signer, options: SelfSignedRootOptions): Promise<Certificate>

export declare function parseCsr(input: string | Uint8Array): Csr

export declare function parseCertificate(input: string | Uint8Array): Certificate

export declare function parseCertificateChain(pem: string | Uint8Array): readonly Certificate[]

export declare function parseTrustBundle(pem: string | Uint8Array): TrustBundle

export declare function renewalDelay(validity: Validity, now: number, unit: number): number

export declare function verifyCsr(csr: Csr, verifier: SignatureVerifier): Promise<void>

export declare function verifyPeer(chain: readonly Certificate[], options: VerifyPeerOptions): Promise<PeerIdentity>
