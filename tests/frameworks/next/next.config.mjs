// The package must work without any setting that refers to it.

export default { output: "standalone", reactStrictMode: true };
