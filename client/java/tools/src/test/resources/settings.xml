<!-- Plugins come from the local repository of the build, so the test needs no network. -->
<settings>
  <localRepository>repository</localRepository>
  <mirrors>
    <mirror>
      <id>build</id>
      <mirrorOf>*</mirrorOf>
      <url>%s</url>
    </mirror>
  </mirrors>
</settings>
