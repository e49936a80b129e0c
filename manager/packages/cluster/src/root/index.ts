export { type ExternalRootOptions, externalRoot, fileRoot, type HsmSettings, hsmRoot } from '@leastwise/manager'
