export type { ExternalRootOptions, HsmSettings } from '@leastwise/manager'
export { externalRoot, fileRoot, hsmRoot } from '@leastwise/manager'
