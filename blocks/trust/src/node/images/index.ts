// These calls use types of the pure entry point. This line loads it, so that a wrapper's declarations can name them.
export type {} from '../../index.ts'
export { type KeptSignature, keepSignatures, withKeptSignatures } from '../replaced-signatures.ts'
export { imageSignatures } from './image-signatures.ts'
export { type ImageSearch, resolveImage } from './resolve-image.ts'
