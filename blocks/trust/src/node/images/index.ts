export type {} from '../../index.ts'
export { type KeptSignature, keepSignatures, withKeptSignatures } from '../publisher/replaced-signatures.ts'
export { imageSignatures } from './image-signatures.ts'
export { type ImageSearch, resolveImage } from './resolve-image.ts'
