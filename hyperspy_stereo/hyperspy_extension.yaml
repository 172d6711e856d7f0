# Signal classes that HyperSpy finds through the entry point hyperspy.extensions.
signals:
  Diffraction4DStereo:
    signal_type: Diffraction4D-Stereo
    signal_type_aliases:
      - diffraction4d_stereo
      - Diffraction4DStereo
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.scan
  LazyDiffraction4DStereo:
    signal_type: Diffraction4D-Stereo
    signal_type_aliases:
      - diffraction4d_stereo
      - Diffraction4DStereo
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.scan
  StereoPair:
    signal_type: StereoPair
    signal_type_aliases:
      - stereo_pair
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.stereo_pair
  LazyStereoPair:
    signal_type: StereoPair
    signal_type_aliases:
      - stereo_pair
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.stereo_pair
  DislocationMap:
    signal_type: DislocationMap
    signal_type_aliases:
      - dislocation_map
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.dislocation_map
  LazyDislocationMap:
    signal_type: DislocationMap
    signal_type_aliases:
      - dislocation_map
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.dislocation_map
  LightField:
    signal_type: LightField
    signal_type_aliases:
      - light_field
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.light_field
  LazyLightField:
    signal_type: LightField
    signal_type_aliases:
      - light_field
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.light_field
  LightFieldMap:
    signal_type: LightFieldMap
    signal_type_aliases:
      - light_field_map
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.light_field_map
  LazyLightFieldMap:
    signal_type: LightFieldMap
    signal_type_aliases:
      - light_field_map
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.light_field_map
  ParticleMap:
    signal_type: ParticleMap
    signal_type_aliases:
      - particle_map
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.particle_map
  LazyParticleMap:
    signal_type: ParticleMap
    signal_type_aliases:
      - particle_map
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.particle_map
  Micrograph:
    signal_type: Micrograph
    signal_type_aliases:
      - micrograph
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.micrograph
  LazyMicrograph:
    signal_type: Micrograph
    signal_type_aliases:
      - micrograph
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.micrograph
  Tomogram:
    signal_type: Tomogram
    signal_type_aliases:
      - tomogram
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.tomogram
  LazyTomogram:
    signal_type: Tomogram
    signal_type_aliases:
      - tomogram
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.tomogram
  AtomicImage:
    signal_type: AtomicImage
    signal_type_aliases:
      - atomic_image
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.atomic_image
  LazyAtomicImage:
    signal_type: AtomicImage
    signal_type_aliases:
      - atomic_image
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.atomic_image
  ColumnMap:
    signal_type: ColumnMap
    signal_type_aliases:
      - column_map
    signal_dimension: 2
    dtype: real
    lazy: False
    module: hyperspy_stereo.signals.column_map
  LazyColumnMap:
    signal_type: ColumnMap
    signal_type_aliases:
      - column_map
    signal_dimension: 2
    dtype: real
    lazy: True
    module: hyperspy_stereo.signals.column_map
# Panels; what draws them is registered when one is asked for.
GUI:
  toolkeys:
    - hyperspy_stereo.StereoPair
