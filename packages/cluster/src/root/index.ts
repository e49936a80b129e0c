export type { ExternalRootOptions } from '../cli/flags/external-ca-flags.ts'
export type { HsmSettings } from '../cli/flags/hsm-flags.ts'
export { externalRoot, fileRoot, hsmRoot } from '../manager/ca/root/root-place.ts'
