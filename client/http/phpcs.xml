<?xml version="1.0"?>
<ruleset name="Stile">
  <rule ref="PSR12">
    <!-- The example is one file, so that it is easy to copy. -->
    <exclude name="PSR1.Classes.ClassDeclaration"/>
  </rule>
</ruleset>
