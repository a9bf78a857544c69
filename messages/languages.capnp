@0xf3c1a5b97d2e4860;
# The annotations that the code generators for Go and Java look for. They know them by their IDs, so the schemas compile
# without the generators' own files.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
$goPackage("languages");
$goImport("troupe/schema/languages");
$javaPackage("troupe.schema");
$javaClass("LanguagesSchema");

annotation goPackage @0xbea97f1023792be0 (file) :Text;
annotation goImport @0xe130b601260e44b5 (file) :Text;
annotation javaPackage @0x9ee4c8f803b3b596 (file) :Text;
annotation javaClass @0x9b066bb4881f7cd3 (file) :Text;
