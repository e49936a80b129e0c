export type { HsmSettings } from '../manager/ca/root/hsm-signer.ts'
export { externalRoot, fileRoot, hsmRoot } from '../manager/ca/root/root-place.ts'
export type { ExternalRootOptions } from '../manager/ports/root-signer.ts'
