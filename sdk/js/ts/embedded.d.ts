// The WebAssembly module in Base64, which the build script generates.

declare const base64: string;
export default base64;
