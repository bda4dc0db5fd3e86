// The file that the lab tests add to the JavaScript projects in tests/frameworks.

declare module "*/options.json" {
  const options: import("meetpoint").JoinOptions;
  export default options;
}
