const { programPath } = require("./programs.cjs");

exports.stiledPath = () => programPath("stiled");
